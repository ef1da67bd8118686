/* The preview and the share form, which appear on an object's page and in the side panel. */

import '../copying.js';
import { byId, errorNotice, fetchFragment, on } from './console.js';
import { showParquet } from './parquet.js';
import { showText } from './text_preview.js';

export function loadPreview() {
  const box = byId('text-preview');
  if (box) (box.dataset.kind === 'parquet' ? showParquet : showText)(box);
}

export function listenForSharing() {
  on('click', '#share-toggle', (button) => {
    button.setAttribute('aria-expanded', !byId('sharing').toggleAttribute('hidden'));
    byId('share').focus();
  });
  on('submit', '#sharing', async (form, event) => {
    event.preventDefault();
    try {
      const request = { method: 'POST', body: new FormData(form) };
      form.replaceWith(await fetchFragment(`${form.getAttribute('action')}&panel=1`, 'sharing', request));
      byId('shared')?.select();
    } catch (error) {
      form.append(errorNotice(error));
    }
  });
}
