// Builds elements. Text only ever becomes a text node.

const SHAPES = ['svg', 'rect'];

export function h(tag, attributes, ...children) {
  const element = SHAPES.includes(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith('on')) element.addEventListener(name.slice(2), value);
    else element.setAttribute(name, value);
  }
  element.append(...nodes(children));
  return element;
}

// Drops what a condition left out, and shows the characters that would reorder or hide text.
function nodes(children) {
  const visible = (text) => String(text).replace(/[\p{Cc}\p{Cf}]/gu, (hidden) => `\\u{${hidden.codePointAt(0).toString(16)}}`);
  return children.flat(Infinity).filter((child) => child || child === 0).map((child) => (child instanceof Node ? child : visible(child)));
}

// Replaces only what differs, so that focus and selection stay.
export function fill(parent, ...children) {
  const wanted = nodes(children).map((child) => (child instanceof Node ? child : new Text(child)));
  const focused = parent.contains(document.activeElement) && document.activeElement.getAttribute('href');
  wanted.forEach((child, at) => {
    const present = parent.childNodes[at];
    if (!present) parent.append(child);
    else if (!present.isEqualNode(child)) present.replaceWith(child);
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild.remove();
  if (focused) [...parent.querySelectorAll('a')].find((link) => link.getAttribute('href') === focused)?.focus({ preventScroll: true });
}

export const time = (when) => new Date(when).toJSON()?.slice(0, 19).replace('T', ' ') ?? when;
export const count = (number, word) => `${number.toLocaleString('en')} ${word}${number === 1 ? '' : 's'}`;
export const badge = (level, text = level) => h('span', { class: `decision ${level}` }, text);
export const note = (...text) => h('p', { class: 'note' }, text);

export function table(headings, rows) {
  return h('table', {},
    h('thead', {}, h('tr', {}, headings.map((heading) => h('th', { scope: 'col' }, heading)))),
    h('tbody', {}, rows.map((cells) => h('tr', {}, cells.map((cell) => h('td', {}, cell))))));
}

export function command(label, text) {
  const line = h('pre', {}, text);
  const copy = async ({ target }) => {
    getSelection().selectAllChildren(line);
    target.textContent = await navigator.clipboard.writeText(line.textContent).then(() => 'Copied', () => 'Selected');
  };
  return h('div', {}, h('p', {}, label), h('div', { class: 'command' }, line, h('button', { type: 'button', onclick: copy }, 'Copy')));
}
