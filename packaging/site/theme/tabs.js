// Shows the language that the reader has chosen last in all tabs, also on other pages.
function showLanguage(name) {
  for (const label of document.querySelectorAll(".tabbed-labels label")) {
    if (label.textContent === name) document.getElementById(label.htmlFor).checked = true;
  }
}

document.addEventListener("click", ({ target }) => {
  if (!target.matches(".tabbed-labels label")) return;
  const top = target.getBoundingClientRect().top;
  localStorage.setItem("troupe-language", target.textContent);
  showLanguage(target.textContent);
  window.scrollBy(0, target.getBoundingClientRect().top - top); // Tabs further up have changed their height.
});
showLanguage(localStorage.getItem("troupe-language"));
