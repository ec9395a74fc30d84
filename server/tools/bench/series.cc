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

LoadOptions Series::BatchedFill() const {
  constexpr std::uint64_t kBytesPerPut = 512 << 10;
  constexpr int kConcurrency = 16;  // keeps the data in flight to a few megabytes
  LoadOptions options = Fill();
  const std::uint64_t pair = options.space.key_size + options.space.largest_value();
  options.keys_per_put = std::clamp<std::uint64_t>(kBytesPerPut / pair, 1,
                                                   std::min(kKeysPerPutMax, options.space.keys));
  options.concurrency = kConcurrency;
  return options;
}

}  // namespace lockstep::server::bench
