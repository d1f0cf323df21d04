// Who is logged in, and which buttons that login gets. Marathon checks the rights itself.

import { showLogin } from "../account.js";
import { below, read } from "./api.js";

/** Null if Marathon asks for no login; undefined until it is known. */
let login;

/** Asks once, and shows the answer in the header. */
export async function loadLogin() {
  if (login !== undefined) return;
  ({ login } = await read("v2/login"));
  if (login) showLogin(login);
}

/** Whether the login may change an app, a pod or a group. */
export const mayChange = (id) => !login || login.kind === "admin" || (login.kind === "deploy" && login.groups.some((group) => id === group || below(group, id)));

/** Where the login may create something from a group's page: in that group, or in one of its own below it. Else undefined. */
export const creatableIn = (group) => (mayChange(group) ? group : login.groups.find((own) => mayChange(own) && below(group, own)));
