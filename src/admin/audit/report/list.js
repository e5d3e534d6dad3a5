// Filters a list of records, and shows the wrong line of an opened one. The report and the live page use this.

function create(tag, properties, ...children) {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
}

// Changes only the options that differ, and keeps the chosen one even if no record has it any more.
function offer(select, values) {
  const wanted = new Set(['', select.value, ...values]);
  for (const option of [...select.options]) if (!wanted.has(option.value)) option.remove();
  [...wanted].sort().forEach((value, at) => {
    if (select.options[at]?.value !== value) select.add(new Option(value || 'all', value), at);
  });
}

function showWrongLine({ target: record }) {
  const mark = record.open && record.querySelector('mark');
  if (!mark) return;
  const manifest = mark.parentElement;
  manifest.scrollTop += mark.getBoundingClientRect().top - manifest.getBoundingClientRect().top - manifest.clientHeight / 2;
}

// Puts a form and the titles of the columns before `list`. Call `refresh` when the list has changed.
export function addFilters(list) {
  const text = create('input', { type: 'search', name: 'text', autocomplete: 'off' });
  const [rule, namespace] = ['rule', 'namespace'].map((name) => create('select', { name }));
  const shown = create('output', { ariaLive: 'polite' });
  const form = create('form', { role: 'search' },
    create('label', {}, 'Text ', text), create('label', {}, 'Rule ', rule), create('label', {}, 'Namespace ', namespace),
    create('button', { type: 'reset' }, 'Show all'), shown);
  const titles = create('div', { className: 'titles', ariaHidden: 'true' },
    ...['Object', 'Rule', 'Problem and fix', 'Request (UTC)'].map((title) => create('span', {}, title)));
  const noMatch = create('p', { className: 'empty' }, 'No entry matches these filters.');
  let records = [];

  // Read on the first search only: most readers never search.
  const holds = (record, wanted) => (record.text ??= record.element.textContent.toLowerCase()).includes(wanted);
  function apply() {
    const wanted = text.value.trim().toLowerCase();
    let count = 0;
    for (const record of records) {
      const fits = (!rule.value || record.rules.includes(rule.value))
        && (!namespace.value || record.namespace === namespace.value)
        && (!wanted || holds(record, wanted));
      record.element.hidden = !fits;
      count += fits;
    }
    form.hidden = records.length === 0;
    titles.hidden = count === 0;
    noMatch.hidden = form.hidden || count > 0;
    const status = `${count} of ${records.length} entries shown`;
    // A screen reader announces every assignment.
    if (shown.value !== status) shown.textContent = status;
  }
  function refresh() {
    records = Array.from(list.children, (element) => ({ element, namespace: element.dataset.namespace, rules: element.dataset.rules.split(' ') }));
    offer(rule, records.flatMap((record) => record.rules));
    offer(namespace, records.map((record) => record.namespace));
    apply();
  }

  form.addEventListener('submit', (event) => event.preventDefault());
  form.addEventListener('input', apply);
  form.addEventListener('reset', () => setTimeout(apply));
  list.addEventListener('toggle', showWrongLine, { capture: true });
  list.before(form, titles, noMatch);
  refresh();
  return { form, refresh };
}
