// RapidCheck's generators of what core/kv takes and makes. Keys and numbers are drawn from few, so
// that draws meet.

#ifndef LOCKSTEP_TESTS_CORE_KV_GENERATORS_H_
#define LOCKSTEP_TESTS_CORE_KV_GENERATORS_H_

#include <rapidcheck.h>

#include <algorithm>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "core/kv/rows.h"
#include "core/kv/types.h"
#include "core/random.h"

namespace lockstep::kv {

// Containers in containers grow fast.
template <class T>
rc::Gen<T> Short(rc::Gen<T> container) {
  return rc::gen::resize(8, std::move(container));
}

// Draws conditions, operations and their fields. A property needs millions of fields, and a RapidCheck generator for
// each would cost far more than the code under test. As in RapidCheck, numbers and lengths grow with `size`.
class FieldSource {
 public:
  FieldSource(std::uint64_t seed, int size)
      : random_(seed), size_(static_cast<std::uint64_t>(size)) {}

  std::string DrawKey() {
    if (random_.Chance(1, 13)) return DrawBytes();
    return OneOf<std::string_view, std::string>(
        {"a",
         "b",
         "c",
         "ab",
         "b\xff",
         {"a\0", 2},
         "a key that is longer than a short string may be"});
  }

  std::string DrawValue() {
    const std::uint64_t kind = random_.Below(8);
    if (kind == 0) return DrawBytes();
    if (kind == 1) return std::string(300, 'v');
    return OneOf<std::string_view, std::string>({"", "1", "2", "10", {"\0", 1}});
  }

  std::uint64_t DrawNumber() {
    if (random_.Chance(8, 9)) return UpTo(7);
    const std::uint64_t bits = random_.Next();
    return size_ == 0 ? 0 : bits >> (64 - Scaled(64));
  }

  Revision DrawRevision() { return {random_.Chance(2, 3) ? 0 : 1 + UpTo(10)}; }
  LeaseId DrawLease() { return {OneOf<std::uint64_t>({0, 0, 0, 0, 1, 1, 2, 3})}; }

  KeyRange DrawKeyRange() {
    return {.key = DrawKey(),
            .end = DrawBool() ? DrawKey() : std::string(DrawBool() ? kNoEnd : "")};
  }

  Range DrawRange() {
    return {.keys = DrawKeyRange(),
            .revision = DrawRevision(),
            .limit = UpTo(3),
            .order = OneOf({SortOrder::kNone, SortOrder::kAscending, SortOrder::kDescending}),
            .target = OneOf({SortTarget::kKey, SortTarget::kVersion, SortTarget::kCreateRevision,
                             SortTarget::kModRevision, SortTarget::kValue}),
            .mod_revision_min = DrawRevision(),
            .mod_revision_max = DrawRevision(),
            .create_revision_min = DrawRevision(),
            .create_revision_max = DrawRevision(),
            .keys_only = DrawBool(),
            .count_only = DrawBool()};
  }

  Put DrawPut() {
    Put put{DrawKey(), DrawValue(), DrawBool(), DrawLease()};
    const std::uint64_t keeps = UpTo(7);
    put.keeps_value = keeps == 1 || keeps == 3;
    put.keeps_lease = keeps == 2 || keeps == 3;
    if (put.keeps_value) put.value.clear();
    if (put.keeps_lease) put.lease = {};
    return put;
  }

  // "Old" conditions and operations have no ranges or leases.
  Condition DrawOldCondition() {
    return {.key = DrawKey(),
            .target = OneOf(
                {Target::kValue, Target::kVersion, Target::kCreateRevision, Target::kModRevision}),
            .comparison = OneOf({Comparison::kEqual, Comparison::kNotEqual, Comparison::kLess,
                                 Comparison::kGreater}),
            .value = DrawValue(),
            .number = DrawNumber()};
  }

  Operation DrawOldOperation() {
    const std::uint64_t kind = random_.Below(3);
    if (kind == 0) return Get{DrawKey()};
    if (kind == 1) return Put{DrawKey(), DrawValue(), DrawBool()};
    return Delete{DrawKey()};
  }

  Condition DrawCondition() {
    Condition condition = DrawOldCondition();
    condition.end = DrawKeyRange().end;
    if (DrawBool()) {
      condition.target = Target::kLease;
      condition.number = DrawLease().value;
    }
    return condition;
  }

  // Returns any operation but a nested transaction.
  Operation DrawOperation() {
    const std::uint64_t kind = random_.Below(7);
    if (kind < 2) return DrawOldOperation();
    if (kind < 4) return DrawPut();
    if (kind < 6) return DrawRange();
    return DeleteRange{DrawKeyRange(), DrawBool()};
  }

 private:
  template <class T, class Result = T>
  Result OneOf(std::initializer_list<T> choices) {
    return Result(choices.begin()[random_.Below(choices.size())]);
  }
  bool DrawBool() { return random_.Chance(1, 2); }
  std::uint64_t Scaled(std::uint64_t max) const { return std::min(max, (max * size_ + 50) / 100); }
  std::uint64_t UpTo(std::uint64_t max) { return random_.Next() % (Scaled(max) + 1); }

  // Has its own stream, so that a smaller size leaves the other fields as they are.
  std::string DrawBytes() {
    Random random(random_.Next());
    std::string bytes(random.Below(size_ + 1), '\0');
    const std::int64_t values = 1 << Scaled(8);
    for (char& byte : bytes) byte = static_cast<char>(random.Between(0, values - 1) - values / 2);
    return bytes;
  }

  Random random_;
  std::uint64_t size_;
};

// A value shrinks by being drawn again from the same seed, with a smaller size.
template <class T>
rc::Shrinkable<T> Drawn(T (FieldSource::*draw)(), std::uint64_t seed, int size) {
  return rc::shrinkable::lambda([=] { return (FieldSource(seed, size).*draw)(); },
                                [=] {
                                  return rc::seq::map(
                                      rc::shrink::towards(size, 0),
                                      [=](int smaller) { return Drawn(draw, seed, smaller); });
                                });
}

template <class T>
rc::Gen<T> GenOf(T (FieldSource::*draw)()) {
  return [draw](rc::Random random, int size) { return Drawn(draw, random.next(), size); };
}

inline rc::Gen<std::string> AnyKey() { return GenOf(&FieldSource::DrawKey); }
inline rc::Gen<std::string> AnyValue() { return GenOf(&FieldSource::DrawValue); }
inline rc::Gen<std::uint64_t> AnyNumber() { return GenOf(&FieldSource::DrawNumber); }
inline rc::Gen<Revision> FewRevisions() { return GenOf(&FieldSource::DrawRevision); }
inline rc::Gen<LeaseId> FewLeases() { return GenOf(&FieldSource::DrawLease); }
inline rc::Gen<KeyRange> AnyKeyRange() { return GenOf(&FieldSource::DrawKeyRange); }
inline rc::Gen<Range> AnyRange() { return GenOf(&FieldSource::DrawRange); }
inline rc::Gen<Put> AnyPut() { return GenOf(&FieldSource::DrawPut); }

// Few conditions: most of them fail.
inline rc::Gen<Transaction> TransactionOf(const rc::Gen<Condition>& condition,
                                          const rc::Gen<Operation>& operation) {
  return rc::gen::build<Transaction>(
      rc::gen::set(&Transaction::conditions,
                   rc::gen::mapcat(rc::gen::inRange<std::size_t>(0, 3),
                                   [condition](std::size_t count) {
                                     return rc::gen::container<std::vector<Condition>>(count,
                                                                                       condition);
                                   })),
      rc::gen::set(&Transaction::then, rc::gen::container<std::vector<Operation>>(operation)),
      rc::gen::set(&Transaction::otherwise, rc::gen::container<std::vector<Operation>>(operation)));
}

// What the first releases know.
inline rc::Gen<Transaction> AnyTransaction() {
  return TransactionOf(GenOf(&FieldSource::DrawOldCondition),
                       GenOf(&FieldSource::DrawOldOperation));
}

// With all that there is, nested transactions of the plainer kind too.
inline rc::Gen<Transaction> AnyNewTransaction() {
  const rc::Gen<Condition> condition = GenOf(&FieldSource::DrawCondition);
  const rc::Gen<Operation> flat = GenOf(&FieldSource::DrawOperation);
  const rc::Gen<Operation> nested =
      rc::gen::map(Short(TransactionOf(condition, flat)),
                   [](Transaction inner) { return Operation(Nested{{std::move(inner)}}); });
  return TransactionOf(condition, rc::gen::weightedOneOf<Operation>({{6, flat}, {1, nested}}));
}

inline rc::Gen<Command> AnyCommand() {
  return rc::gen::weightedOneOf<Command>(
      {{1, rc::gen::map(rc::gen::pair(rc::gen::arbitrary<std::int64_t>(), AnyValue()),
                        [](const std::pair<std::int64_t, std::string>& parts) {
                          return Command(OpenSession{Duration{parts.first}, parts.second});
                        })},
       {1, rc::gen::map(AnyNumber(),
                        [](std::uint64_t id) { return Command(CloseSession{SessionId{id}}); })},
       {4,
        rc::gen::map(
            rc::gen::tuple(AnyNumber(), AnyNumber(), AnyNumber(), AnyTransaction()),
            [](const std::tuple<std::uint64_t, std::uint64_t, std::uint64_t, Transaction>& parts) {
              return Command(Transact{SessionId{std::get<0>(parts)}, std::get<1>(parts),
                                      std::get<2>(parts), std::get<3>(parts)});
            })}});
}

inline rc::Gen<Revision> AnyRevision() {
  return rc::gen::map(AnyNumber(), [](std::uint64_t value) { return Revision{value}; });
}

inline rc::Gen<KeyValue> AnyKeyValue() {
  return rc::gen::build<KeyValue>(rc::gen::set(&KeyValue::key, AnyKey()),
                                  rc::gen::set(&KeyValue::value, AnyValue()),
                                  rc::gen::set(&KeyValue::create_revision, AnyRevision()),
                                  rc::gen::set(&KeyValue::mod_revision, AnyRevision()),
                                  rc::gen::set(&KeyValue::version, AnyNumber()));
}

inline rc::Gen<OperationResult> AnyOperationResult() {
  return rc::gen::map(
      rc::gen::tuple(rc::gen::inRange(0, 3), rc::gen::arbitrary<bool>(), AnyKeyValue()),
      [](const std::tuple<int, bool, KeyValue>& parts) -> OperationResult {
        std::optional<KeyValue> key_value;
        if (std::get<1>(parts)) key_value = std::get<2>(parts);
        if (std::get<0>(parts) == 0) return GetResult{key_value};
        if (std::get<0>(parts) == 1) return PutResult{key_value};
        return DeleteResult{key_value};
      });
}

inline rc::Gen<TransactionResult> AnyTransactionResult() {
  return rc::gen::build<TransactionResult>(
      rc::gen::set(&TransactionResult::succeeded),
      rc::gen::set(&TransactionResult::revision, AnyRevision()),
      rc::gen::set(&TransactionResult::results,
                   rc::gen::container<std::vector<OperationResult>>(AnyOperationResult())));
}

// Rows of any content, fitting together or not.
inline rc::Gen<SessionRow> AnySessionRow() {
  return rc::gen::build<SessionRow>(
      rc::gen::set(&SessionRow::id,
                   rc::gen::map(AnyNumber(), [](std::uint64_t id) { return SessionId{id}; })),
      rc::gen::set(&SessionRow::time_to_live,
                   rc::gen::map(rc::gen::arbitrary<std::int64_t>(),
                                [](std::int64_t ns) { return Duration{ns}; })),
      rc::gen::set(&SessionRow::last_used,
                   rc::gen::map(AnyNumber(), [](std::uint64_t ns) { return ClusterTime{ns}; })),
      rc::gen::set(&SessionRow::acknowledged, AnyNumber()),
      rc::gen::set(&SessionRow::replies,
                   Short(rc::gen::container<std::map<std::uint64_t, TransactionResult>>(
                       AnyNumber(), AnyTransactionResult()))),
      rc::gen::set(&SessionRow::forgotten,
                   Short(rc::gen::container<std::set<std::uint64_t>>(AnyNumber()))),
      rc::gen::set(&SessionRow::owner, AnyValue()));
}

inline rc::Gen<KeyRow> AnyKeyRow() {
  return rc::gen::map(
      rc::gen::tuple(AnyRevision(), rc::gen::arbitrary<std::uint32_t>(), AnyKeyValue()),
      [](const std::tuple<Revision, std::uint32_t, KeyValue>& parts) {
        KeyRow row{RowId{std::get<0>(parts), std::get<1>(parts)}, std::get<2>(parts)};
        row.key_value.mod_revision = row.id.revision;
        return row;
      });
}

// Of one voter and a learner, with any numbers in it.
inline raft::MembershipAt MembershipWith(std::uint64_t number) {
  raft::Membership membership = raft::MembershipOf({{1 + number % 5}});
  membership.members.begin()->second.incarnation = {number};
  membership.members[membership.next_id] = {.learner = true, .promote = number % 2 == 0};
  membership.next_id = membership.next_id.Next();
  return {{number}, membership};
}

// Rows of any content, in any order.
inline rc::Gen<Image> AnyImage() {
  return rc::gen::map(
      rc::gen::tuple(rc::gen::container<std::vector<std::uint64_t>>(6, AnyNumber()),
                     Short(rc::gen::container<std::vector<std::pair<std::uint64_t, std::string>>>(
                         rc::gen::pair(AnyNumber(), AnyValue())))),
      [](const std::tuple<std::vector<std::uint64_t>,
                          std::vector<std::pair<std::uint64_t, std::string>>>& parts) {
        const std::vector<std::uint64_t>& numbers = std::get<0>(parts);
        Image image{Summary{Index{numbers[0]}, Term{numbers[1]}, ClusterTime{numbers[2]},
                            Revision{numbers[3]}, numbers[4]},
                    MembershipWith(numbers[5]),
                    {}};
        image.membership.membership.rules = raft::kRulesKnown;
        for (const auto& [id, content] : std::get<1>(parts)) image.rows.push_back({id, content});
        return image;
      });
}

}  // namespace lockstep::kv

#endif  // LOCKSTEP_TESTS_CORE_KV_GENERATORS_H_
