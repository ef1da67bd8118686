/* Shows matching names while the user types. Submitting the form also searches contents, tags and metadata. */

import { byId, errorNotice, fetchFragment } from './console.js';
import { updateSelectionBar } from './selection.js';

const DELAY_MILLISECONDS = 200;

const field = byId('search');
let timer;
let isLoading = false;
let isSubmitted = false;

const loadResults = (url) => fetchFragment(url, 'results').then((found) => found.childNodes, (error) => [errorNotice(error)]);

/** Runs one request at a time, because the console would finish scanning for an aborted one. */
async function filter() {
  if (isLoading || isSubmitted) return;
  isLoading = true;
  const typed = field.value;
  const url = new URL(field.dataset.filterUrl, location.href);
  if (typed) url.searchParams.set('q', typed);
  const results = byId('results');
  results.setAttribute('aria-busy', 'true');
  const content = await loadResults(url);
  isLoading = false;
  results.removeAttribute('aria-busy');
  if (isSubmitted) return;
  results.replaceChildren(...content);
  history.replaceState(null, '', url);
  updateSelectionBar();
  if (field.value !== typed) filter();
}

/** Loads the listing again, and leaves the rest of the page as it is. */
export async function refreshResults() {
  const url = location.href;
  const content = await loadResults(url);
  if (url !== location.href) return;
  byId('results').replaceChildren(...content);
  updateSelectionBar();
}

export function listenForSearch() {
  field.addEventListener('input', () => {
    isSubmitted = false;
    clearTimeout(timer);
    timer = setTimeout(filter, DELAY_MILLISECONDS);
  });
  field.form.addEventListener('submit', () => {
    isSubmitted = true;
  });
}
