// Protects the files of a process that was started with standard input, output or error closed.

#ifndef LOCKSTEP_STORAGE_FILE_STANDARD_FILES_H_
#define LOCKSTEP_STORAGE_FILE_STANDARD_FILES_H_

namespace lockstep::storage {

// Occupies any closed descriptor from 0 to 2. Otherwise the next opened file would get it, and receive the program's
// output. Reads and writes on the descriptor still fail. Call this before opening any file.
void ReserveStandardDescriptors();

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_FILE_STANDARD_FILES_H_
