#include "core/kv/command/compressed_value.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <string>
#include <variant>

#include "core/kv/migrate/versions.h"
#include "core/random.h"
#include "tests/core/kv/log.h"
#include "tests/core/kv/parsed_image.h"

namespace lockstep::kv {
namespace {

Transact CompressedPut(const std::string& value = std::string(5000, 'v')) {
  Transact put{.transaction = PutTransaction("key", value)};
  CompressValues(put.transaction, kCompressedBytesMin);
  return put;
}

TEST(CompressedValueTest, RoundTrips) {
  const std::string encoded = EncodeCommand(CompressedPut());
  EXPECT_LT(encoded.size(), 100U);
  EXPECT_EQ(DecodeCommand(encoded), Command(CompressedPut()));
}

TEST(CompressedValueTest, SmallAndRandomValuesStayPlain) {
  Random random(1);
  std::string noise(5000, '\0');
  for (char& byte : noise) byte = static_cast<char>(random.Next());
  for (const std::string& value : {noise, std::string(kCompressedBytesMin - 1, 'v')}) {
    EXPECT_EQ(CompressedPut(value).transaction, PutTransaction("key", value));
  }
}

TEST(CompressedValueTest, ResultsDigestsAndQuotasAreThoseOfThePlainValue) {
  LoggedMachine plain;
  LoggedMachine compressed;
  plain.SetRules(kRulesWithCompressedValues);
  compressed.SetRules(kRulesWithCompressedValues);
  Transact keep;
  keep.transaction.conditions = {
      {"key", Target::kValue, Comparison::kEqual, std::string(5000, 'v'), 0}};
  keep.transaction.then = {Get{"key"}, Put{.key = "key", .value = {}, .keeps_value = true}};
  Image stored;
  for (Transact command : {CompressedPut(), keep, CompressedPut(std::string(9000, 'w'))}) {
    const CommandResult result = compressed.Apply(command);
    DropCompressedValues(command.transaction);
    EXPECT_EQ(result, plain.Apply(command));
    EXPECT_EQ(compressed.machine.store().history().live_bytes(),
              plain.machine.store().history().live_bytes());
    Merge(compressed.machine.TakeDelta(), &stored);
    EXPECT_EQ(stored, plain.machine.ToImage());
  }
}

TEST(CompressedValueTest, ACheckpointSharesTheFrameWithTheCache) {
  LoggedMachine logged;
  logged.SetRules(kRulesWithCompressedValues);
  logged.Apply(CompressedPut());
  const Bytes cached = logged.machine.store().history().Find("key")->value_or_frame();
  EXPECT_LT(cached.size(), 100U);
  EXPECT_TRUE(logged.machine.TakeDelta().values.at(0).bytes.view().data() == cached.view().data());
}

TEST(CompressedValueTest, AnyFlippedBitInTheKeyOrTheValueIsRejected) {
  for (std::string Put::*field : {&Put::key, &Put::compressed}) {
    const Put intact = std::get<Put>(CompressedPut().transaction.then.at(0));
    for (std::size_t bit = 0; bit < 8 * (intact.*field).size(); ++bit) {
      Transact command = CompressedPut();
      char& byte = (std::get<Put>(command.transaction.then[0]).*field)[bit / 8];
      byte = static_cast<char>(byte ^ 1 << bit % 8);
      CommandView view;
      EXPECT_FALSE(ReadCommand(EncodeCommand(command), view)) << bit;
    }
  }
}

TEST(CompressedValueTest, IsRejectedWhenNestedOrBeforeItsClusterVersion) {
  Transact outer;
  outer.transaction.then = {Nested{{CompressedPut().transaction}}};
  EXPECT_FALSE(DecodeCommand(EncodeCommand(outer)).has_value());
  LoggedMachine logged;
  logged.SetRules(kRulesWithCompressedValues - 1);
  EXPECT_EQ(logged.Apply(CompressedPut()), CommandResult(Reason::kUndecodable));
}

}  // namespace
}  // namespace lockstep::kv
