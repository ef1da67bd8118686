/* The entry point of the list of deleted objects. */

import { listenForDialogs } from './dialogs.js';
import { listenForSelection } from './selection.js';
import { listenForUndo } from './undo.js';

listenForDialogs();
listenForSelection();
listenForUndo();
