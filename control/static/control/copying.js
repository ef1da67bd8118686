/* A button with data-copies="ID" copies what stands in that element. */

async function copy(text, container) {
  if (navigator.clipboard) {
    await navigator.clipboard.writeText(text);
    return;
  }
  const field = document.createElement('textarea'); // pages without TLS have no clipboard
  field.value = text;
  field.style.position = 'fixed';
  container.append(field); // Nothing outside an open modal dialog can be selected.
  field.select();
  document.execCommand('copy');
  field.remove();
}

document.addEventListener('click', async (event) => {
  const button = event.target.closest('[data-copies]');
  if (!button) return;
  const source = document.getElementById(button.dataset.copies);
  await copy(source.value ?? source.textContent, button.parentElement);
  button.textContent = 'Copied';
  button.removeAttribute('aria-label'); // it would go on saying "copy"
  button.focus();
});
