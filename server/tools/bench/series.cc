#include "server/tools/bench/series.h"

#include <algorithm>

namespace lockstep::server::bench {

LoadOptions Series::LoadFor(const Mix& mix, int concurrency) const {
  LoadOptions options = load;
  options.mix = mix;
  options.concurrency = concurrency;
  options.connections = connections.value_or(concurrency < 16 ? 1 : 10);
  return options;
}

LoadOptions Series::Fill() const {
  LoadOptions options = LoadFor(Mix{{{Operation::kPut, 100}}}, 256);
  options.space.distribution = Distribution::kSequential;
  options.requests = options.space.keys;
  options.rate = 0;
  options.compact_every = {};
  return options;
}

LoadOptions Series::FillAtOnce() const {
  constexpr std::uint64_t kBytesAtOnce = 512 << 10;
  constexpr int kConcurrency = 16;  // so that the store has no more than some megabytes to work on
  LoadOptions options = Fill();
  const std::uint64_t pair = options.space.key_size + options.space.largest_value();
  options.keys_at_once = std::clamp<std::uint64_t>(kBytesAtOnce / pair, 1,
                                                   std::min(kKeysAtOnceMax, options.space.keys));
  options.concurrency = kConcurrency;
  return options;
}

}  // namespace lockstep::server::bench
