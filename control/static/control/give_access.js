/* Adapts the name field's label, help text and suggestions to the selected kind of recipient. */

const kind = document.getElementById('recipient-type');

function update() {
  const { label, help } = kind.selectedOptions[0].dataset;
  document.querySelector('label[for=recipient]').textContent = label;
  document.getElementById('recipient-help').textContent = help;
  document.getElementById('recipient').setAttribute('list', `suggested-${kind.value}`);
}

kind.addEventListener('change', update);
update();

document.getElementById('folder').addEventListener('input', ({ target }) => {
  document.getElementById('chosen-folder').textContent = target.value;
});
