// Sphinx's default weights. Equal matches follow the sidebar, which has the most urgent tasks first.
var Scorer = {
  title: 15,
  partialTitle: 7,
  term: 5,
  partialTerm: 2,
  score: ([page, _title, _anchor, _description, score]) => {
    const links = [...document.querySelectorAll(".sidebar-tree a")].map((link) => link.getAttribute("href"));
    const place = links.indexOf(`${page}.html`);
    return place < 0 ? 0 : score - place / links.length;
  },
};
