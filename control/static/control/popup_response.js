/* Reports a saved or deleted row to the form that opened this window. That form then closes the window. */

const { action, value, obj, new_value: newValue, optgroup } = JSON.parse(document.currentScript.dataset.response);
if (action === 'change') opener.dismissChangeRelatedObjectPopup(window, value, obj, newValue);
else if (action === 'delete') opener.dismissDeleteRelatedObjectPopup(window, value);
else opener.dismissAddRelatedObjectPopup(window, value, obj, optgroup);
