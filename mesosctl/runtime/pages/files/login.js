// The first request of the master's and the agent's page, which finds out who is logged in.

import { ASK_FOR_LOGIN, showLogin, showRefusal } from "./account.js";
import { reach, Unauthorized } from "./ui.js";

const READERS = ["admin", "deploy", "read"];
const RETRY_MS = 3000;

async function askForLogin() {
  const response = await reach(location.pathname, ASK_FOR_LOGIN);
  if (!response.ok) throw new Error(await response.text());
  return (await response.json()).login;
}

/** Shows the login or why it is refused, as soon as the server answers. Resolves to whether the page may be used. */
export async function checkLogin(app) {
  let login;
  try {
    login = await askForLogin();
  } catch (error) {
    if (error instanceof Unauthorized) {
      showRefusal(null);
      return false;
    }
    app.report(error);
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    return checkLogin(app);
  }

  if (login && !READERS.includes(login.kind)) {
    showRefusal(login);
    return false;
  }
  if (login) showLogin(login);
  return true;
}
