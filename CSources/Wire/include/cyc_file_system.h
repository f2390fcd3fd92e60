/* What Swift's Glibc cannot ask of a file system. */
#ifndef CYC_FILE_SYSTEM_H
#define CYC_FILE_SYSTEM_H

#include <stdbool.h>

/* Whether an allocated block of the file is known to need no further space when it is written. */
bool cyc_overwrites_in_place(int descriptor);

#endif
