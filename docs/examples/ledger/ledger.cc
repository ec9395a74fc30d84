// The ledger on real machines.
//
//   ledger FLAGS...                 a node, with the flags of lockstepd
//   ledger apply ADDRESS COMMAND    a client
//   ledger query ADDRESS QUERY

#include "ledger.h"

#include <iostream>
#include <string>

#include "net/client.h"
#include "server/node_main.h"

int main(int argc, char** argv) {
  const std::string verb = argc == 4 ? argv[1] : "";
  if (verb != "apply" && verb != "query") {
    return lockstep::server::NodeMain(argc, argv, Ledger::Type());
  }
  lockstep::net::ClientOptions options;
  options.endpoints = {argv[2]};
  const auto client = lockstep::net::Client::Connect(options);
  if (!client.ok()) {
    std::cerr << client.status() << "\n";
    return 2;
  }
  const auto outcome =
      verb == "apply" ? (*client)->Apply("ledger", argv[3]) : (*client)->Query("ledger", argv[3]);
  if (!outcome.done()) {
    std::cerr << (outcome.unknown() ? "unknown: " : "not done: ") << outcome.error()->text << "\n";
    return 1;
  }
  std::cout << outcome.value().response << "\n";
}
