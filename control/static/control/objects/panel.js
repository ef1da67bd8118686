/* The side panel with an object's preview and actions. On a narrow screen it covers the page. */

import { byId, element, errorNotice, fetchFragment, on } from './console.js';
import { loadPreview } from './summary.js';

const panel = byId('object-panel');
const wideScreen = matchMedia('(min-width: 1024px)');
let loading = new AbortController();

function clear() {
  loading.abort();
  document.querySelector('#results .is-open')?.classList.remove('is-open');
  byId('panel-content').replaceChildren(); // This also stops audio and video.
}

async function open(link) {
  clear();
  loading = new AbortController();
  const { signal } = loading;
  link.closest('tr, li').classList.add('is-open');
  byId('panel-content').append(element('p', { class: 'anvil-subtle' }, 'Loading…'));
  if (!panel.open && wideScreen.matches) panel.show();
  else if (!panel.open) panel.showModal();
  try {
    const content = await fetchFragment(`${link.href}&panel=1`, 'panel-content', { signal });
    byId('panel-content').replaceWith(content);
    loadPreview();
    if (link.dataset.panel === 'share') byId('share-toggle')?.click();
  } catch (error) {
    if (!signal.aborted) byId('panel-content').replaceChildren(errorNotice(error));
  }
}

export function listenForPanel() {
  on('click', 'a[data-panel]', (link, event) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    open(link);
  });
  on('click', 'td.is-size, td.is-modified', (cell) => {
    if (getSelection().isCollapsed) cell.parentElement.querySelector('.is-name a').click();
  });
  panel.addEventListener('close', () => {
    if (!panel.open) clear();
  });
  wideScreen.addEventListener('change', () => panel.close());
  document.addEventListener('keydown', (event) => {
    if (event.key === 'Escape' && !document.querySelector(':modal')) panel.close();
  });
}
