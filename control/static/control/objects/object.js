/* An object's page: texts and tables from the store are shown as text, links are copied. */

import '../copying.js';
import { checkReach } from './console.js';
import { showParquet } from './parquet.js';
import { showText } from './text_preview.js';

const box = document.getElementById('text-preview');
if (box) (box.dataset.kind === 'parquet' ? showParquet : showText)(box);
for (const button of document.querySelectorAll('[data-asks]')) {
  button.addEventListener('click', (event) => {
    if (!confirm(button.dataset.asks)) event.preventDefault();
  });
}
checkReach();
