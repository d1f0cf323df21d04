// The search in the header: `/` goes there, typing filters all apps, pods and jobs, and Enter opens the best match.

import { address } from "../ui.js";

/** Whether each word of a search is a part of a row's id, status or image, of a label written as `name=value`, or of a job's description or place. */
export function matches(search, row) {
  const text = [row.id, row.kind, row.status, row.description, row.place, ...row.images, ...Object.entries(row.labels).map((pair) => pair.join("="))].join("\n").toLowerCase();
  return search.toLowerCase().split(/\s+/).every((word) => text.includes(word));
}

/** Sorts items: first the one whose id is the search, then those whose id ends with it as a name, then the rest. */
export function exactFirst(search = "", items, idOf) {
  const wanted = search.trim().toLowerCase().replace(/^\//, "");
  const rank = (item) => {
    const id = idOf(item).replace(/^\//, "");
    if (id === wanted) return 0;
    return id.endsWith(`/${wanted}`) || id.endsWith(`.${wanted}`) ? 1 : 2;
  };
  return items.toSorted((one, other) => rank(one) - rank(other));
}

export function connectSearch(app) {
  const field = document.querySelector("#search input");
  const follow = () => { if (app.path !== "/" || field.value !== (app.parameters.get("text") ?? "")) field.value = app.parameters.get("text") ?? ""; };
  follow();
  addEventListener("hashchange", follow);
  field.addEventListener("input", () => {
    if (app.path === "/") app.set("text", field.value, "apps");
    else location.hash = address("#/", { text: field.value });
  });
  field.addEventListener("keydown", ({ key }) => {
    const links = field.value ? [...app.main.querySelectorAll("tbody td:first-child > a:first-child")] : [];
    if (key === "Enter" && links.length) {
      exactFirst(field.value, links, (link) => link.textContent)[0].click();
      app.main.focus();
    } else if (key === "ArrowDown") links[0]?.focus();
  });
  document.addEventListener("keydown", (event) => {
    if (event.key !== "/" || event.ctrlKey || event.metaKey || event.target.closest("input, textarea, select, dialog")) return;
    event.preventDefault();
    field.focus();
    field.select();
  });
}
