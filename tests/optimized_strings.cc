// Optimized copies of the templates in which unoptimized tests spend most of their time. tests/meson.build links them
// first, so that the linker keeps them.

#include <string>
#include <vector>

template class std::basic_string<char>;
template class std::vector<std::string>;
template std::string::basic_string(const char*, const std::allocator<char>&);
