// Collapses the groups of the sidebar, except the one with the current page. The theme itself collapses only nested pages.
for (const caption of document.querySelectorAll(".sidebar-tree > .caption")) {
  const pages = caption.nextElementSibling;
  const group = document.createElement("details");
  const summary = document.createElement("summary");

  summary.className = "caption";
  summary.textContent = caption.textContent;
  group.open = pages.classList.contains("current");
  caption.replaceWith(group);
  group.append(summary, pages);
}
