// Standard input, output and error of a process that was started without them.

#ifndef LOCKSTEP_STORAGE_FILE_STANDARD_FILES_H_
#define LOCKSTEP_STORAGE_FILE_STANDARD_FILES_H_

namespace lockstep::storage {

// Takes the descriptors 0 to 2 where nothing has them: the next file that is opened would get such
// a number, and what the program prints would go into it. Reading and writing them fails, as it
// would have. To be called before anything else is opened.
void TakeStandardDescriptors();

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_FILE_STANDARD_FILES_H_
