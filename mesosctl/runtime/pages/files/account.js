// Who is logged in, and the way out. `http/browser_logins.py` explains how a browser is made to forget a password.
// Marathon embeds this file in its page for those who may not fetch scripts, so it must not import anything.

const HEADER = "X-Mesosctl-Login";
const LOGOUT_LIMIT_MS = 20_000;

/** Whether the page has been replaced by a notice. It must send no more requests then, since each would ask for a password. */
export let closed = false;

/** The browser's other tabs with a page of this server. */
const tabs = new BroadcastChannel("logout");
tabs.onmessage = ({ data }) => showLogout(data);

function element(tag, properties, ...children) {
  const made = Object.assign(document.createElement(tag), properties);
  made.append(...children);
  return made;
}

const button = (label, onclick) => element("button", { type: "button", onclick }, label);
const logInButton = (label) => button(label, () => location.reload());

/** Replaces the whole page with a notice. */
function close(title, text, ...buttons) {
  closed = true;
  const site = element("h1", {}, document.querySelector("h1").textContent);
  document.body.replaceChildren(element("header", {}, site), element("main", {}, element("h2", {}, title), element("p", {}, text), ...buttons));
  document.title = title;
  buttons[0]?.focus();
}

function showLogout(stage) {
  // This ends the requests that are under way, and the event stream.
  if (!closed) window.stop();
  if (stage === "begun") close("Logging out…", "");
  else if (stage === "done") close("You have logged out", `This applies only to ${location.host}. Each other server of the cluster has its own login.`, logInButton("Log in"));
  else close("You are still logged in", `${location.host} has not confirmed the logout. Try again, or close all windows of the browser.`, button("Log out", logOut));
}

/** Makes the browser forget the password for this server. Resolves to whether that has worked. */
function forgetPassword() {
  // Unlike `fetch`, XMLHttpRequest can give the browser a name and a password to remember.
  const request = new XMLHttpRequest();
  request.open("GET", location.pathname, true, "logged-out", "logged-out");
  request.setRequestHeader(HEADER, "forget");
  request.timeout = LOGOUT_LIMIT_MS;
  request.send();
  return new Promise((resolve) => { request.onloadend = () => resolve(request.status === 204); });
}

async function logOut() {
  const announce = (stage) => {
    tabs.postMessage(stage);
    showLogout(stage);
  };
  announce("begun");
  const hasWorked = await forgetPassword();
  announce(hasWorked ? "done" : "failed");
  return hasWorked;
}

/** Shows a login in the header, with the button to log out. */
export function showLogin({ name, kind, groups }) {
  const rights = kind === "deploy" ? `deploys to ${groups.join(", ")}` : kind === "read" ? "read-only" : kind;
  const user = element("span", { id: "login" }, element("strong", {}, name), " ", element("small", {}, rights));
  document.querySelector("#account, #login").replaceWith(element("div", { id: "account" }, user, button("Log out", logOut)));
}

/** Says why the page is refused: to a `login` without the rights, or to someone who is not logged in (null). */
export function showRefusal(login) {
  if (!login) {
    // After a few cancelled prompts, Firefox shows the next only if the user, and not a script, reloads the page.
    const text = "The user name or password was wrong, or you cancelled the login. If the browser does not ask again, press its reload button.";
    close("You are not logged in", text, logInButton("Try again"));
    return;
  }
  const text = `“${login.name}” is an account of the kind ${login.kind}. The web UI needs one of the kind read, deploy or admin.`;
  close("This account cannot use the web UI", text, button("Log in as another user", async () => (await logOut()) && location.reload()));
}

/** The options of a request that asks a master or an agent who is logged in. */
export const ASK_FOR_LOGIN = { headers: { [HEADER]: "show" } };
