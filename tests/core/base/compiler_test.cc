// Code that a supported compiler miscompiles without the options in meson.build.

#include <gtest/gtest.h>

#include <type_traits>

namespace lockstep {
namespace {

class DestructionCounter {
 public:
  DestructionCounter() = default;
  DestructionCounter(const DestructionCounter&) = delete;
  DestructionCounter& operator=(const DestructionCounter&) = delete;
  ~DestructionCounter() { ++destructions; }

  bool value() const { return value_; }

  static inline int destructions = 0;

 private:
  bool value_ = true;
};

TEST(CompilerTest, DestroysNoTemporaryThatAShortCircuitSkipped) {
  const volatile bool never = false;
  for (const bool value : {never && DestructionCounter().value(), false}) {
    EXPECT_FALSE(value);
  }
  EXPECT_EQ(DestructionCounter::destructions, 0);
}

constexpr int ZeroIfConstantEvaluated(int value) {
  if (std::is_constant_evaluated()) {
    return 0;
  }
  return value;
}

TEST(CompilerTest, EvaluatesNothingAsAConstantAtRunTime) {
  const volatile int one = 1;
  EXPECT_EQ(ZeroIfConstantEvaluated(one), 1);
}

}  // namespace
}  // namespace lockstep
