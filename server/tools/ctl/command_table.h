// The table of lockstepctl's commands. Parsing, --help, the manual page and shell completion follow from it.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMAND_TABLE_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMAND_TABLE_H_

#include "server/tools/ctl/command.h"

namespace lockstep::server::ctl {

// Adds a command, or a family of commands, to the parser. The definitions are in commands/.
using AddCommand = void(CLI::App& app, CommandSet& commands);
AddCommand AddAuth, AddCas, AddCompact, AddCompletion, AddDelete, AddDoctor, AddDowngrade, AddElect,
    AddExport, AddGet, AddImport, AddLeader, AddLease, AddLock, AddMember, AddPut, AddPutIfAbsent,
    AddRecover, AddRole, AddSession, AddSnapshot, AddStatus, AddTxn, AddUser, AddWatch;

// --help lists the commands in this order.
inline constexpr AddCommand* kCommands[] = {
    AddPut,          // put.cc
    AddGet,          // get.cc
    AddDelete,       // delete.cc
    AddPutIfAbsent,  // put.cc
    AddCas,          // put.cc
    AddTxn,          // txn.cc
    AddCompact,      // compact.cc
    AddLease,        // lease.cc
    AddWatch,        // watch.cc
    AddLock,         // lock.cc
    AddElect,        // lock.cc
    AddExport,       // export.cc
    AddImport,       // import.cc
    AddStatus,       // status.cc
    AddDoctor,       // doctor.cc
    AddMember,       // member.cc
    AddLeader,       // leader.cc
    AddSession,      // session.cc
    AddAuth,         // auth.cc
    AddUser,         // auth.cc
    AddRole,         // auth.cc
    AddRecover,      // recover.cc
    AddDowngrade,    // downgrade.cc
    AddSnapshot,     // snapshot.cc
    AddCompletion,   // completion.cc
};

// These commands may end with "-- PROGRAM ARGUMENT...". They receive their first "--" and all later words unparsed.
inline constexpr const char* kWithProgram[] = {"watch", "lock", "elect"};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMAND_TABLE_H_
