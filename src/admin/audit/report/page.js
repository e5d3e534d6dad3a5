// Connects the report's tables with its list. In the page, this follows list.js.
/* global addFilters */
const list = document.querySelector('.records');
if (list) {
  const { form, refresh } = addFilters(list);
  // A name in a table is a way to its records, where some of them are on the page.
  for (const name of document.querySelectorAll('[data-filter]')) {
    const select = form.elements[name.dataset.filter];
    const { value } = name.dataset;
    if (!Array.from(select.options).some((option) => option.value === value && value)) continue;
    const button = document.createElement('button');
    button.type = 'button';
    button.textContent = name.textContent;
    button.title = 'Show these records';
    button.addEventListener('click', () => {
      form.reset();
      select.value = value;
      refresh();
      const heading = document.getElementById('records');
      heading.focus({ preventScroll: true });
      heading.scrollIntoView();
    });
    name.replaceChildren(button);
  }
}
