/* Shows matching names while the user types. Submitting the form also searches contents, tags and metadata. */

import { byId, errorNotice, fetchFragment } from './console.js';
import { updateSelectionBar } from './selection.js';

const DELAY_MILLISECONDS = 200;

const field = byId('search');
let timer;
let isLoading = false;
let isSubmitted = false;

/** Runs one request at a time, because the console would finish scanning for an aborted one. */
async function filter() {
  if (isLoading || isSubmitted) return;
  isLoading = true;
  const typed = field.value;
  const url = new URL(field.dataset.filterUrl, location.href);
  if (typed) url.searchParams.set('q', typed);
  const results = byId('results');
  results.setAttribute('aria-busy', 'true');
  const content = await fetchFragment(url, 'results').then((found) => found.childNodes, (error) => [errorNotice(error)]);
  isLoading = false;
  results.removeAttribute('aria-busy');
  if (isSubmitted) return;
  results.replaceChildren(...content);
  history.replaceState(null, '', url);
  updateSelectionBar();
  if (field.value !== typed) filter();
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
