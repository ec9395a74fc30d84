#include "server/shell/os/listener.h"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/shell/os/private_files.h"

namespace lockstep::server {
namespace {

// The pause after accept() has failed for lack of resources, so that other threads can release some.
constexpr int kAcceptBackoffMs = 50;

std::uint64_t OpenFilesMax() {
  rlimit limit{};
  return getrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : 1024;
}

std::uint16_t PortOf(int socket) {
  sockaddr_storage bound{};
  socklen_t length = sizeof(bound);
  char port[NI_MAXSERV] = "0";
  if (getsockname(socket, reinterpret_cast<sockaddr*>(&bound), &length) == 0) {
    getnameinfo(reinterpret_cast<sockaddr*>(&bound), length, nullptr, 0, port, sizeof(port),
                NI_NUMERICSERV);
  }
  return static_cast<std::uint16_t>(std::atoi(port));
}

struct SocketAddress {
  sockaddr_storage address{};
  socklen_t length = 0;

  sockaddr* get() { return reinterpret_cast<sockaddr*>(&address); }
  void SetPort(std::uint16_t port) {
    if (address.ss_family == AF_INET6) {
      reinterpret_cast<sockaddr_in6*>(&address)->sin6_port = htons(port);
    } else {
      reinterpret_cast<sockaddr_in*>(&address)->sin_port = htons(port);
    }
  }
  bool operator==(const SocketAddress& other) const {
    return length == other.length && std::memcmp(&address, &other.address, length) == 0;
  }
};

// Returns the addresses without the duplicates that /etc/hosts may cause, or FailedPrecondition.
absl::StatusOr<std::vector<SocketAddress>> ResolveHost(const std::string& host) {
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_PASSIVE;
  addrinfo* found = nullptr;
  if (const int error = getaddrinfo(host.c_str(), "0", &hints, &found); error != 0) {
    return absl::FailedPreconditionError(error == EAI_SYSTEM ? std::strerror(errno)
                                                             : gai_strerror(error));
  }
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owned(found, &freeaddrinfo);
  std::vector<SocketAddress> addresses;
  for (const addrinfo* one = found; one != nullptr; one = one->ai_next) {
    SocketAddress address;
    std::memcpy(&address.address, one->ai_addr, one->ai_addrlen);
    address.length = one->ai_addrlen;
    if (std::find(addresses.begin(), addresses.end(), address) == addresses.end()) {
      addresses.push_back(address);
    }
  }
  return addresses;
}

// Returns a socket bound to `address`, or the negative errno.
int BindTo(SocketAddress address, bool dual_stack) {
  const int family = address.address.ss_family;
  const int created = socket(family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (created < 0) {
    return -errno;
  }
  const int yes = 1;
  const int v6_only = dual_stack ? 0 : 1;
  // Connections in TIME_WAIT must not block a restart.
  setsockopt(created, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
  setsockopt(created, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes));  // accepted ones inherit it
  // A client whose machine has vanished is noticed after 90 s. One that is only paused keeps its connection.
  setsockopt(created, SOL_SOCKET, SO_KEEPALIVE, &yes, sizeof(yes));
  for (const auto& [option, value] :
       {std::pair(TCP_KEEPIDLE, 30), {TCP_KEEPINTVL, 10}, {TCP_KEEPCNT, 6}}) {
    setsockopt(created, IPPROTO_TCP, option, &value, sizeof(value));
  }
  if (family == AF_INET6) {
    setsockopt(created, IPPROTO_IPV6, IPV6_V6ONLY, &v6_only, sizeof(v6_only));
  }
  if (bind(created, address.get(), address.length) != 0) {
    const int error = errno;
    close(created);
    return -error;
  }
  return created;
}

// Whether this machine lacks the address or its family, as opposed to another process using it.
bool IsAddressUnavailable(int error) {
  return error == EADDRNOTAVAIL || error == EAFNOSUPPORT || error == EPROTONOSUPPORT;
}

constexpr char kAdviceForPortInUse[] =
    "; stop the process that listens there, or choose another port";

absl::Status CannotListen(const Address& address, std::string_view reason) {
  return absl::FailedPreconditionError(
      absl::StrCat("cannot listen on ", address.ToString(), ": ", std::string(reason)));
}

}  // namespace

std::uint64_t RaiseOpenFilesLimit(std::uint64_t wanted) {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < wanted) {
    limit.rlim_cur = std::min<rlim_t>(limit.rlim_max, wanted);
    setrlimit(RLIMIT_NOFILE, &limit);
  }
  return OpenFilesMax();
}

bool LeavesDescriptors(int opened, std::uint64_t reserved) {
  // The kernel assigns the lowest free descriptor, so at least `opened` files are open.
  const std::uint64_t limit = OpenFilesMax();
  return static_cast<std::uint64_t>(opened) <
         limit - reserved * std::min<std::uint64_t>(limit, 1024) / 1024;
}

absl::StatusOr<std::unique_ptr<Listener>> Listener::Bind(const Address& address) {
  std::unique_ptr<Listener> listener(new Listener());
  listener->address_ = address;
  listener->wake_ = eventfd(0, EFD_CLOEXEC);
  if (listener->wake_ < 0) {
    return CannotListen(address, std::strerror(errno));
  }
  const bool is_wildcard = address.host == "0.0.0.0" || address.host == "::";
  std::vector<std::string> hosts = {address.host};
  if (is_wildcard) {
    hosts = {"::", "0.0.0.0"};  // the first fails if IPv6 is disabled
  }
  int missing = 0;
  for (const std::string& host : hosts) {
    if (is_wildcard && !listener->sockets_.empty()) {
      break;
    }
    absl::StatusOr<std::vector<SocketAddress>> found = ResolveHost(host);
    if (!found.ok()) {
      return CannotListen(address, std::string(found.status().message()));
    }
    for (SocketAddress& one : *found) {
      one.SetPort(listener->address_.port);
      const int bound = BindTo(one, is_wildcard);
      if (bound >= 0) {
        listener->sockets_.push_back(bound);
        listener->address_.port = PortOf(bound);
      } else if (IsAddressUnavailable(-bound)) {
        missing = -bound;
      } else {
        return CannotListen(address, absl::StrCat(std::strerror(-bound),
                                                  -bound == EADDRINUSE ? kAdviceForPortInUse : ""));
      }
    }
  }
  if (listener->sockets_.empty()) {
    return CannotListen(address, std::strerror(missing));
  }
  return listener;
}

absl::StatusOr<std::unique_ptr<Listener>> Listener::BindUnix(const std::string& path) {
  const auto fail = [&path](const char* reason) {
    return absl::FailedPreconditionError(absl::StrCat("cannot listen on ", path, ": ", reason));
  };
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (path.copy(address.sun_path, sizeof(address.sun_path) - 1) != path.size()) {
    return fail("the path is too long for a socket");
  }
  auto* const name = reinterpret_cast<sockaddr*>(&address);
  const auto open = [] { return socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0); };
  if (struct stat file{}; lstat(path.c_str(), &file) == 0 && S_ISSOCK(file.st_mode)) {
    const int probe = open();
    if (connect(probe, name, sizeof(address)) != 0 && errno == ECONNREFUSED) {
      unlink(path.c_str());
    }
    close(probe);
  }
  std::unique_ptr<Listener> listener(new Listener());
  listener->wake_ = eventfd(0, EFD_CLOEXEC);
  listener->sockets_ = {open()};
  // Listen immediately, or a second process would consider the socket stale.
  if (listener->wake_ < 0 || bind(listener->sockets_.front(), name, sizeof(address)) != 0 ||
      listen(listener->sockets_.front(), SOMAXCONN) != 0) {
    return fail(std::strerror(errno));
  }
  chmod(path.c_str(), SharedMode(0777));  // the umask is that of the data
  listener->path_ = path;
  return listener;
}

Listener::~Listener() {
  Stop();
  if (!path_.empty()) {
    unlink(path_.c_str());
  }
  for (const int socket : sockets_) {
    close(socket);
  }
  if (wake_ >= 0) {
    close(wake_);
  }
}

absl::Status Listener::Start(std::uint64_t reserved, std::function<void(int)> serve) {
  for (const int socket : sockets_) {
    if (listen(socket, SOMAXCONN) != 0) {
      return CannotListen(address_, std::strerror(errno));
    }
  }
  thread_ = std::thread([this, reserved, serve = std::move(serve)] { Run(reserved, serve); });
  return absl::OkStatus();
}

void Listener::Stop() {
  if (thread_.joinable()) {
    eventfd_write(wake_, 1);
    thread_.join();
    // Refuse new connections instead of leaving them in the backlog.
    for (const int socket : std::exchange(sockets_, {})) {
      close(socket);
    }
  }
}

void Listener::Run(std::uint64_t reserved, const std::function<void(int)>& serve) {
  std::vector<pollfd> watched = {{.fd = wake_, .events = POLLIN, .revents = 0}};
  for (const int socket : sockets_) {
    watched.push_back({.fd = socket, .events = POLLIN, .revents = 0});
  }
  while (true) {
    poll(watched.data(), watched.size(), -1);
    if (watched.front().revents != 0) {
      return;
    }
    for (std::size_t i = 1; i < watched.size(); ++i) {
      if (watched[i].revents != 0 && !Accept(watched[i].fd, reserved, serve)) {
        poll(watched.data(), 1, kAcceptBackoffMs);
      }
    }
  }
}

bool Listener::Accept(int socket, std::uint64_t reserved, const std::function<void(int)>& serve) {
  const int connection = accept4(socket, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
  if (connection < 0) {
    // accept(2): all other errors concern only the pending connection.
    return errno != EMFILE && errno != ENFILE && errno != ENOBUFS && errno != ENOMEM;
  }
  if (LeavesDescriptors(connection, reserved)) {
    serve(connection);
  } else {
    close(connection);
    refused_.fetch_add(1);
  }
  return true;
}

}  // namespace lockstep::server
