/* Gives each cell of a list the title of its column, which a phone shows in place of the table's header. */

{
  const titles = [...document.querySelectorAll('#result_list thead th')].map(
    (header) => header.querySelector('.text')?.textContent.trim() ?? '',
  );
  for (const cell of document.querySelectorAll('#result_list .data-row > *')) cell.dataset.label = titles[cell.cellIndex];
}
