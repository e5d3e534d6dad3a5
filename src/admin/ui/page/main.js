// Chooses the view, and keeps it current.
import { backups } from './backups.js';
import { fill, h, time } from './dom.js';
import { rejected } from './rejected.js';
import { etcd, etcds } from './views.js';

const PATIENCE = 20_000;
const main = document.querySelector('main');
const banner = document.querySelector('#old');
let view = new AbortController();
let errors = new Map();

async function get(path, signal) {
  const answer = await fetch(`api/${path}`, { signal: AbortSignal.any([signal, AbortSignal.timeout(PATIENCE)]) }).catch(() => {
    throw new Error('etcd-warden ui doesn\'t answer');
  });
  if (!answer.ok) throw new Error(await answer.text());
  return answer.json();
}

function showErrors() {
  banner.hidden = errors.size === 0;
  // Several parts of a page can fail for one cause.
  const byCause = new Map([...errors.values()].map(({ state, cause }) => [cause, `${state}: ${cause}`]));
  fill(banner, [...byCause.values()].join(' '));
}

// Asks for `path()` again and again, until the view changes. `show` may return the next wait. Returns a function that asks at once.
function poll(element, path, show, interval = 2000) {
  const { signal } = view;
  let [timer, shownAt, round] = [0, 0, 0];
  const report = (why) => {
    element.classList.toggle('old', Boolean(why));
    if (why) errors.set(element, { state: shownAt ? `This picture is old, from ${time(shownAt)} UTC` : 'Nothing could be read', cause: why.replace(/[.\s]*$/, '.') });
    else errors.delete(element);
    showErrors();
  };
  const ask = async () => {
    clearTimeout(timer);
    const own = ++round;
    const isCurrent = () => own === round && !signal.aborted;
    const slow = setTimeout(() => isCurrent() && shownAt && report('the answer is late'), 5000);
    let wait;
    try {
      const data = await get(path(), signal);
      if (!isCurrent()) return;
      wait = show(data);
      shownAt = Date.now();
      report();
    } catch (error) {
      if (isCurrent()) report(error.message);
    } finally {
      clearTimeout(slow);
    }
    if (isCurrent()) timer = setTimeout(ask, wait ?? interval);
  };
  signal.addEventListener('abort', () => clearTimeout(timer));
  ask();
  return ask;
}

const PAGES = {
  etcds: ['Etcds', (name) => (name ? [etcd(poll, name, backups(poll, `etcds/${name}/store`))] : [etcds(poll)])],
  store: ['Backups', () => [backups(poll, 'store')]],
  rejected: ['Rejected manifests', () => [rejected(poll)]],
};

function route(pages) {
  view.abort();
  [view, errors] = [new AbortController(), new Map()];
  showErrors();
  const [first, ...rest] = location.hash.slice(1).split('/');
  const page = pages.includes(first) ? first : pages[0];
  const name = page === 'etcds' && rest.length === 2 && rest.map(encodeURIComponent).join('/');
  const title = name || PAGES[page][0];
  document.title = `${title} · etcd-warden`;
  fill(document.querySelector('nav'), pages.map((id) => h('a', { href: `#${id}`, ...(id === page && { 'aria-current': 'page' }) }, PAGES[id][0])));
  main.replaceChildren(h('h1', { tabindex: -1 }, title), ...PAGES[page][1](name));
  main.firstChild.focus();
}

poll(main, () => 'sources', (sources) => {
  const pages = Object.keys(PAGES).filter((page) => sources[page]);
  addEventListener('hashchange', () => route(pages));
  route(pages);
});
