#include "sim/hunt/line_table.h"

#include <dwarf.h>
#include <elfutils/libdw.h>
#include <gelf.h>
#include <sys/auxv.h>

#include <cstdio>
#include <filesystem>
#include <set>
#include <stdexcept>
#include <string_view>

#include "absl/cleanup/cleanup.h"

namespace lockstep::sim {
namespace {

GElf_Shdr TextSection(Elf* elf) {
  std::size_t names = 0;
  elf_getshdrstrndx(elf, &names);
  GElf_Shdr header{};
  for (Elf_Scn* section = nullptr; (section = elf_nextscn(elf, section)) != nullptr;) {
    if (elf_strptr(elf, names, gelf_getshdr(section, &header)->sh_name) ==
        std::string_view(".text")) {
      return header;
    }
  }
  return {};
}

// Returns the table of the file that a unit compiled in `directory` calls `name`, or null. ccache shares object files
// between clones, so any parent of that directory may stand for `root`.
LineTable* TableOf(const char* name, const std::string& directory, const std::string& root,
                   std::map<std::string, LineTable>& tables) {
  const std::string path = (std::filesystem::path(directory) / name).lexically_normal();
  for (std::size_t slash = 0; slash != std::string::npos; slash = path.find('/', slash + 1)) {
    const std::string_view parent(path.data(), slash + 1);
    const auto table = tables.find(path.substr(slash + 1));
    if (table != tables.end() && (root + "/" == parent || (directory + "/").starts_with(parent))) {
      return &table->second;
    }
  }
  return nullptr;
}

// Calls visit(begin, end) for each address range of `entry` that is not empty.
template <class Visit>
void ForEachRange(Dwarf_Die* entry, const Visit& visit) {
  Dwarf_Addr base = 0, begin = 0, end = 0;
  for (std::ptrdiff_t next = 0; (next = dwarf_ranges(entry, next, &base, &begin, &end)) > 0;) {
    if (begin < end) {
      visit(begin, end);
    }
  }
}

// Calls add(file index, line, address) for each inlined call below `parent`. Its rows name only the callee's lines.
template <class Add>
void AddInlinedCalls(Dwarf_Die* parent, const Add& add) {
  Dwarf_Die entry;
  for (int status = dwarf_child(parent, &entry); status == 0;
       status = dwarf_siblingof(&entry, &entry)) {
    Dwarf_Attribute attribute;
    Dwarf_Word file = 0, line = 0;
    if (dwarf_formudata(dwarf_attr(&entry, DW_AT_call_file, &attribute), &file) == 0 &&
        dwarf_formudata(dwarf_attr(&entry, DW_AT_call_line, &attribute), &line) == 0) {
      ForEachRange(&entry, [&](Dwarf_Addr begin, Dwarf_Addr) { add(file, line, begin); });
    }
    AddInlinedCalls(&entry, add);
  }
}

}  // namespace

void ReadLineTables(const std::string& root, std::map<std::string, LineTable>* tables) {
  std::FILE* const file = std::fopen("/proc/self/exe", "rb");
  if (file == nullptr) {
    throw std::runtime_error("--changed-since: cannot read /proc/self/exe");
  }
  Dwarf* const dwarf = dwarf_begin(fileno(file), DWARF_C_READ);
  const absl::Cleanup closer = [&] {
    dwarf_end(dwarf);
    std::fclose(file);
  };
  if (dwarf == nullptr) {
    throw std::runtime_error(
        "--changed-since: this program has no debug information; build it with -g1 or -g, and do "
        "not strip it");
  }
  const GElf_Shdr text = TextSection(dwarf_getelf(dwarf));
  GElf_Ehdr header;
  const std::uintptr_t load_offset =
      getauxval(AT_ENTRY) - gelf_getehdr(dwarf_getelf(dwarf), &header)->e_entry;

  // The linker keeps the first copy of an inline function. The lines of the other copies get its address or 0,
  // although their instructions may differ.
  std::set<Dwarf_Addr> claimed;
  Dwarf_Die unit;
  for (Dwarf_CU* position = nullptr;
       dwarf_get_units(dwarf, position, &position, nullptr, nullptr, &unit, nullptr) == 0;) {
    std::map<Dwarf_Addr, Dwarf_Addr> begin_by_end;  // of the unit's own code
    ForEachRange(&unit, [&](Dwarf_Addr begin, Dwarf_Addr end) {
      if (begin - text.sh_addr < text.sh_size && claimed.insert(begin).second) {
        begin_by_end[end] = begin;
      }
    });
    Dwarf_Attribute attribute;
    const char* const directory = dwarf_formstring(dwarf_attr(&unit, DW_AT_comp_dir, &attribute));
    Dwarf_Files* files = nullptr;
    std::size_t count = 0;
    if (directory == nullptr || dwarf_getsrcfiles(&unit, &files, &count) != 0) {
      continue;
    }
    std::map<std::size_t, LineTable*> table_by_index;
    for (std::size_t i = 0; i < count; ++i) {
      const char* const name = dwarf_filesrc(files, i, nullptr, nullptr);
      if (LineTable* const table = TableOf(name, directory, root, *tables)) {
        table_by_index[i] = table;
      }
    }
    Dwarf_Lines* rows = nullptr;
    if (table_by_index.empty() || dwarf_getsrclines(&unit, &rows, &count) != 0) {
      continue;
    }
    const auto add = [&](std::size_t index, std::size_t line, Dwarf_Addr address) {
      const auto table = table_by_index.find(index);
      const auto range = begin_by_end.upper_bound(address);
      if (table != table_by_index.end() && range != begin_by_end.end() &&
          range->second <= address) {
        (*table->second)[line].push_back(reinterpret_cast<std::uint8_t*>(address + load_offset));
      }
    };
    for (std::size_t i = 0; i < count; ++i) {
      Dwarf_Line* const row = dwarf_onesrcline(rows, i);
      std::size_t index = 0;
      int line = 0;
      Dwarf_Addr address = 0;
      bool is_end = false;
      if (dwarf_line_file(row, &files, &index) == 0 && dwarf_lineno(row, &line) == 0 &&
          dwarf_lineaddr(row, &address) == 0 && dwarf_lineendsequence(row, &is_end) == 0 &&
          !is_end) {
        add(index, static_cast<std::size_t>(line), address);
      }
    }
    AddInlinedCalls(&unit, add);
  }
}

}  // namespace lockstep::sim
