/* Says what a chart shows at the place that is pointed at or touched. */

const { moments, charts } = JSON.parse(document.getElementById('chart-texts').textContent);

for (const plot of document.querySelectorAll('.anvil-plot')) {
  const texts = charts[plot.dataset.chart];
  const said = document.createElement('output');
  const pointer = document.createElement('span');
  pointer.className = 'is-pointer';
  said.hidden = pointer.hidden = true;
  said.setAttribute('aria-hidden', 'true'); // the table says it all
  plot.append(pointer, said);

  const show = (event) => {
    const box = plot.getBoundingClientRect();
    const step = Math.min(texts.length - 1, Math.max(0, Math.floor(((event.clientX - box.left) / box.width) * texts.length)));
    said.textContent = `${moments[step]}: ${texts[step] || 'no data'}`;
    said.hidden = pointer.hidden = false;
    const place = ((step + 0.5) / texts.length) * box.width;
    pointer.style.left = `${place}px`;
    said.style.left = `${Math.min(Math.max(0, place - said.offsetWidth / 2), box.width - said.offsetWidth)}px`;
  };
  const hide = () => { said.hidden = pointer.hidden = true; };
  plot.addEventListener('pointermove', show);
  plot.addEventListener('pointerdown', show);
  plot.addEventListener('pointerleave', hide);
}
