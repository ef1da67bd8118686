/* The entry point of the overview of a bucket or table. */

import { showFolderSizes } from './folder_sizes.js';

showFolderSizes();
