// Reloads the page if one of its modules could not be fetched, because a browser never requests that module again.
// A script's error event does not bubble, so it is captured.
addEventListener("error", (event) => {
  if (event.target.type === "module") setTimeout(() => location.reload(), 3000);
}, true);
