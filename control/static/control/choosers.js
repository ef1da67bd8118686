// Select2 gives its fields no accessible name, so they take the label of the list that they replace.
function nameFields() {
  for (const field of document.querySelectorAll('.select2 :is(.select2-search__field, [role=combobox], [role=textbox])')) {
    const list = field.closest('.select2').previousElementSibling;
    field.setAttribute('aria-label', list.labels[0]?.textContent.trim() ?? list.name);
  }
}

// After Select2's own start, which jQuery calls in this order.
window.addEventListener('load', () => window.django?.jQuery?.(nameFields));
