#include "sim/shell/os/process_image.h"

#include <fcntl.h>
#include <spawn.h>

#include <csignal>
#include <filesystem>
#include <fstream>

#include "absl/strings/str_cat.h"

namespace lockstep::sim {
namespace {

std::vector<std::string> WordsInFile(const std::string& path) {
  std::vector<std::string> words;
  std::ifstream file(path);
  for (std::string word; std::getline(file, word, '\0');) {
    words.push_back(word);
  }
  return words;
}

Descriptor ReopenOutput(const std::string& path) {
  // Without O_NONBLOCK, this would wait if a pipe has lost its reader.
  Descriptor output(open(path.c_str(), O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC));
  fcntl(output.get(), F_SETFL, O_APPEND);
  return output;
}

}  // namespace

std::vector<char*> ArgumentVector(const std::vector<std::string>& words) {
  std::vector<char*> pointers;
  pointers.reserve(words.size() + 1);
  for (const std::string& word : words) {
    pointers.push_back(const_cast<char*>(word.c_str()));
  }
  pointers.push_back(nullptr);
  return pointers;
}

ProcessImage ProcessImage::OfCommand(const std::vector<std::string>& command) {
  ProcessImage image;
  image.program = command.front();
  image.arguments = command;
  for (char** variable = environ; *variable != nullptr; ++variable) {
    image.environment.emplace_back(*variable);
  }
  return image;
}

std::optional<ProcessImage> ProcessImage::OfProcess(pid_t id) {
  const std::string directory = absl::StrCat("/proc/", id, "/");
  std::error_code is_gone;
  ProcessImage image{
      .program = std::filesystem::read_symlink(directory + "exe", is_gone),
      .arguments = WordsInFile(directory + "cmdline"),
      .environment = WordsInFile(directory + "environ"),
      .directory = std::filesystem::read_symlink(directory + "cwd", is_gone),
      .outputs = {ReopenOutput(directory + "fd/1"), ReopenOutput(directory + "fd/2")}};
  return is_gone ? std::nullopt : std::optional(std::move(image));
}

int ProcessImage::Spawn(pid_t group, pid_t* process) const {
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t signals;
  sigemptyset(&signals);
  posix_spawnattr_setsigmask(&attributes, &signals);
  sigaddset(&signals, SIGINT);
  sigaddset(&signals, SIGPIPE);
  posix_spawnattr_setsigdefault(&attributes, &signals);
  posix_spawnattr_setpgroup(&attributes, group);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF |
                                            (group != getpgrp() ? POSIX_SPAWN_SETPGROUP : 0));
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  if (!directory.empty()) {
    posix_spawn_file_actions_addchdir_np(&actions, directory.c_str());
  }
  for (const int target : {STDOUT_FILENO, STDERR_FILENO}) {
    if (const Descriptor& output = outputs.at(target - STDOUT_FILENO); output.is_open()) {
      posix_spawn_file_actions_adddup2(&actions, output.get(), target);
    }
  }
  const int error =
      posix_spawnp(process, program.c_str(), &actions, &attributes,
                   ArgumentVector(arguments).data(), ArgumentVector(environment).data());
  posix_spawn_file_actions_destroy(&actions);
  posix_spawnattr_destroy(&attributes);
  return error;
}

}  // namespace lockstep::sim
