// Bytes as text that a line of a log or of JSON can hold.

#ifndef LOCKSTEP_SERVER_NODE_BASE_TEXT_H_
#define LOCKSTEP_SERVER_NODE_BASE_TEXT_H_

#include <cstdint>
#include <string>
#include <string_view>

namespace lockstep::server {

// A JSON string with its quotes. Bytes that are not UTF-8 become U+FFFD.
std::string JsonString(std::string_view bytes);

// `bytes` as one printable word: itself, if that is plain, else in double quotes with \" \\ \n \r
// \t and \xHH for what is not printable ASCII or UTF-8.
std::string Quoted(std::string_view bytes);

// A lease's ID as people write it: 16 hexadecimal digits.
std::string LeaseDigits(std::int64_t lease);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_TEXT_H_
