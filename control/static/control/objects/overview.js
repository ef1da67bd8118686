/* The entry point of a bucket's overview. */

import { showFolderSizes } from './folder_sizes.js';

showFolderSizes();
