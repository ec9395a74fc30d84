#include "sim/history/linearizability_search.h"

#include <algorithm>
#include <bit>

#include "sim/history/linearizability_rows.h"

namespace lockstep::sim::history {
namespace {

constexpr std::uint32_t kNone = 0xffffffff;

class Search {
 public:
  explicit Search(Problem& problem) : problem_(problem), visited_(1) {
    AssignPlaces();
    CollectUnknown();
    in_order_.resize(words_);
    readers_.resize(words_);
    writers_.resize(words_);
    at_place_.assign(words_ * 64, kNone);
    kind_words_ = (kinds_.size() + 63) / 64;
    choices_.resize(words_ + kind_words_);
    marked_.resize(words_ + kind_words_);
    visited_ = RowTable(2 + words_ * 2);
    CountFacts();
  }

  Verdict Run(std::uint64_t steps_max, const VisitOrder& visit) {
    if (problem_.contradictory()) return Verdict::kIllegal;
    state_ = problem_.InitialState();
    if (Done()) {
      if (visit) visit(Order());
      return Verdict::kLinearizable;
    }
    // A needed value that no operation writes must be the initial value.
    const std::vector<bool> holds = problem_.InitialFacts();
    for (Fact fact = 0; fact < holds.size(); ++fact) {
      if (needing_[fact] > 0 && bringing_[fact] == 0 && !holds[fact]) return Verdict::kIllegal;
    }
    EnterOperations();
    OrderMatchingReads();
    bool found = false;
    do {
      MeetDemands();
      const bool is_new = !VisitedBefore();
      if (is_new && Done()) {
        if (!visit || !visit(Order())) return Verdict::kLinearizable;
        found = true;
      }
      if (is_new && !Done()) {
        Push();
      } else if (!frames_.empty()) {
        RestoreTop();
      }
    } while (TakeNextChoice(steps_max));
    if (found) return Verdict::kLinearizable;
    return steps_ > steps_max ? Verdict::kGaveUp : Verdict::kIllegal;
  }

  std::uint64_t steps() const { return steps_; }

  std::vector<std::size_t> Order() const {
    std::vector<std::size_t> positions;
    for (const Op op : order_) positions.push_back(problem_.operations()[op].position);
    return positions;
  }

 private:
  using Op = Problem::Op;
  using Turn = Problem::Turn;
  using Kind = std::uint32_t;   // index into kinds_
  using Place = std::uint32_t;  // bit position of an in-flight required operation
  using Word = std::uint64_t;

  // A configuration on the stack, and how far its successors have been tried. Its bit sets lie in
  // frame_bits_: in_order_, and the choices.
  struct Frame {
    Turn turn = 0;
    Problem::State state = 0;
    std::uint32_t order_size = 0;
    std::uint32_t next_choice = 0;  // 0: the demand; then places, then kinds
  };
  // Unknown operations of one sort.
  struct UnknownKind {
    std::vector<Op> members;  // in the order of their calls
    Turn callable = 0;        // turn at which the first member is callable
    Turn last = 0;
    std::uint32_t available = 0;  // members callable at this turn
    std::uint32_t used = 0;       // number of leading members already ordered
  };

  static bool Test(const std::vector<Word>& bits, Place place) {
    return ((bits[place / 64] >> (place % 64)) & 1) != 0;
  }
  static void Set(std::vector<Word>& bits, Place place) {
    bits[place / 64] |= Word{1} << (place % 64);
  }
  static void Clear(std::vector<Word>& bits, Place place) {
    bits[place / 64] &= ~(Word{1} << (place % 64));
  }

  // Calls test(place) for the places in `bits` that are not in the order, until it returns true;
  // returns whether it did.
  template <class Predicate>
  bool AnyInFlight(const std::vector<Word>& bits, const Predicate& test) const {
    for (std::size_t word = 0; word < words_; ++word) {
      for (Word rest = bits[word] & ~in_order_[word]; rest != 0; rest &= rest - 1) {
        if (test(static_cast<Place>(word * 64) + static_cast<Place>(std::countr_zero(rest)))) {
          return true;
        }
      }
    }
    return false;
  }

  bool Done() const { return turn_ == problem_.demands().size(); }
  Op demand() const { return problem_.demands()[turn_]; }
  bool IsAvailable(const UnknownKind& kind) const {
    return kind.used < kind.available && turn_ <= kind.last;
  }

  // Gives each required operation the lowest place that no concurrent one occupies.
  void AssignPlaces() {
    const auto& operations = problem_.operations();
    const auto& demands = problem_.demands();
    places_.resize(operations.size());
    entering_.resize(demands.size());
    required_of_sort_.resize(problem_.sorts());
    for (Op op = 0; op < operations.size(); ++op) {
      if (!operations[op].required) continue;
      entering_[operations[op].callable].push_back(op);
      ++required_of_sort_[operations[op].sort];
    }
    std::vector<Place> free;  // in descending order
    Place places = 0;
    for (Turn turn = 0; turn < demands.size(); ++turn) {
      for (const Op op : entering_[turn]) {
        if (free.empty()) free.push_back(places++);
        places_[op] = free.back();
        free.pop_back();
      }
      const Place freed = places_[demands[turn]];
      free.insert(std::upper_bound(free.begin(), free.end(), freed, std::greater<>()), freed);
    }
    words_ = std::max<std::size_t>(1, (places + 63) / 64);
  }

  void CollectUnknown() {
    const auto& operations = problem_.operations();
    entering_kinds_.resize(problem_.demands().size());
    kind_of_sort_.assign(problem_.sorts(), kNone);
    for (Op op = 0; op < operations.size(); ++op) {
      const Problem::Entry& entry = operations[op];
      if (entry.required) continue;
      Kind& kind = kind_of_sort_[entry.sort];
      if (kind == kNone) {
        kind = static_cast<Kind>(kinds_.size());
        kinds_.push_back({{}, entry.callable, entry.last, 0, 0});
      }
      kinds_[kind].members.push_back(op);
      entering_kinds_[entry.callable].push_back(kind);
    }
  }

  void CountFacts() {
    needing_.assign(problem_.facts(), 0);
    bringing_.assign(problem_.facts(), 0);
    for (Op op = 0; op < problem_.operations().size(); ++op) {
      const Problem::Entry& entry = problem_.operations()[op];
      const Problem::Facts& facts = problem_.FactsOf(op);
      for (const Fact fact : facts.brought) ++bringing_[fact];
      if (!entry.required) continue;
      for (const Fact fact : facts.needed) ++needing_[fact];
    }
  }

  void Occupy(Op op) {
    at_place_[places_[op]] = op;
    Set(problem_.operations()[op].looks_only ? readers_ : writers_, places_[op]);
  }

  void Vacate(Op op) {
    at_place_[places_[op]] = kNone;
    Clear(readers_, places_[op]);
    Clear(writers_, places_[op]);
  }

  // Marks the operations that can take effect from this turn on.
  void EnterOperations() {
    for (const Op op : entering_[turn_]) Occupy(op);
    for (const Kind kind : entering_kinds_[turn_]) ++kinds_[kind].available;
  }

  void LeaveOperations() {
    for (const Op op : entering_[turn_]) Vacate(op);
    for (const Kind kind : entering_kinds_[turn_]) --kinds_[kind].available;
  }

  // Called when the demand is met, so that its operation is no longer in flight.
  void NextTurn() {
    Vacate(demand());
    Clear(in_order_, places_[demand()]);
    ++turn_;
    if (Done()) return;
    EnterOperations();
    for (const Op op : entering_[turn_]) {
      if (problem_.operations()[op].looks_only && problem_.CanApply(op, state_)) PutInOrder(op);
    }
  }

  // Undoes NextTurn(), except for changes to the order.
  void PreviousTurn() {
    if (!Done()) LeaveOperations();
    --turn_;
    Occupy(demand());
  }

  void PutInOrder(Op op) {
    const Problem::Entry& entry = problem_.operations()[op];
    const Problem::Facts& facts = problem_.FactsOf(op);
    order_.push_back(op);
    for (const Fact fact : facts.brought) --bringing_[fact];
    if (!entry.required) {
      ++kinds_[kind_of_sort_[entry.sort]].used;
      return;
    }
    Set(in_order_, places_[op]);
    for (const Fact fact : facts.needed) --needing_[fact];
  }

  // Undoes the last PutInOrder(), except for in_order_.
  void PopFromOrder() {
    const Op op = order_.back();
    const Problem::Entry& entry = problem_.operations()[op];
    const Problem::Facts& facts = problem_.FactsOf(op);
    order_.pop_back();
    for (const Fact fact : facts.brought) ++bringing_[fact];
    if (!entry.required) {
      --kinds_[kind_of_sort_[entry.sort]].used;
      return;
    }
    for (const Fact fact : facts.needed) ++needing_[fact];
  }

  void OrderMatchingReads() {
    AnyInFlight(readers_, [this](Place place) {
      if (problem_.CanApply(at_place_[place], state_)) PutInOrder(at_place_[place]);
      return false;
    });
  }

  void MeetDemands() {
    while (!Done() && Test(in_order_, places_[demand()])) NextTurn();
  }

  // Whether a fact that held in `before` is permanently lost but still needed.
  bool Doomed(Problem::State before) const {
    bool doomed = false;
    problem_.VisitLost(before, state_, [&](Fact fact) {
      doomed = doomed || (needing_[fact] > 0 && bringing_[fact] == 0);
    });
    return doomed;
  }

  // Returns true if an earlier configuration subsumes this one. Otherwise records this one.
  bool VisitedBefore() {
    row_.clear();
    row_.push_back(turn_);
    row_.push_back(state_);
    for (const Word word : in_order_) {
      row_.push_back(static_cast<std::uint32_t>(word));
      row_.push_back(static_cast<std::uint32_t>(word >> 32));
    }
    const std::size_t known = visited_.size();
    const std::uint32_t name = visited_.Intern(row_);
    const bool is_new = name == known;
    if (kinds_.empty()) return !is_new;

    used_now_.clear();
    for (const UnknownKind& kind : kinds_) {
      if (kind.callable <= turn_ && turn_ <= kind.last) used_now_.push_back(kind.used);
    }
    if (is_new) chains_.push_back(0);
    steps_ += kinds_.size() / 16 + used_now_.size() / 8;
    std::uint32_t* link = &chains_[name];
    while (*link != 0) {
      ++steps_;
      const std::uint32_t* counts = used_.data() + *link;
      bool fewer = true;  // or equal, for every kind
      bool more = true;
      for (std::size_t i = 0; i < used_now_.size(); ++i) {
        fewer = fewer && counts[i] <= used_now_[i];
        more = more && counts[i] >= used_now_[i];
      }
      if (fewer) return true;
      if (more) {
        *link = used_[*link - 1];  // this configuration subsumes that one
      } else {
        link = &used_[*link - 1];
      }
    }
    used_.push_back(chains_[name]);
    chains_[name] = static_cast<std::uint32_t>(used_.size());
    used_.insert(used_.end(), used_now_.begin(), used_now_.end());
    return false;
  }

  // With one key all operations conflict. Chooses none if no operation can unblock the demand.
  void ChooseAll() {
    std::fill(choices_.begin(), choices_.end(), 0);
    if (!problem_.CanApply(demand(), state_)) {
      const auto blockers = problem_.Blockers(demand(), state_);
      const auto may_help = [&](Op op) { return problem_.MayBring(op, blockers); };
      const bool can_unblock =
          AnyInFlight(writers_, [&](Place place) { return may_help(at_place_[place]); }) ||
          std::ranges::any_of(kinds_, [&](const UnknownKind& kind) {
            return IsAvailable(kind) && may_help(kind.members.front());
          });
      if (!can_unblock) return;
    }
    std::copy(writers_.begin(), writers_.end(), choices_.begin());
    std::fill(choices_.begin() + static_cast<std::ptrdiff_t>(words_), choices_.end(), ~Word{0});
  }

  // See (4) at the top of the header.
  void ChooseStubborn() {
    std::fill(choices_.begin(), choices_.end(), 0);
    std::fill(marked_.begin(), marked_.end(), 0);
    const auto places = static_cast<std::uint32_t>(words_ * 64);
    const auto position = [&](Op op) {
      const Problem::Entry& entry = problem_.operations()[op];
      return entry.required ? places_[op] : places + kind_of_sort_[entry.sort];
    };
    const auto add = [&](Op op) {
      if (Test(marked_, position(op))) return;
      Set(marked_, position(op));
      stubborn_.push_back(op);
    };
    const auto add_all_in_flight = [&](const auto& wanted) {
      const auto visit = [&](Place place) {
        if (wanted(at_place_[place])) add(at_place_[place]);
        return false;
      };
      AnyInFlight(readers_, visit);
      AnyInFlight(writers_, visit);
      for (const UnknownKind& kind : kinds_) {
        if (IsAvailable(kind) && wanted(kind.members.front())) add(kind.members.front());
      }
    };
    stubborn_.clear();
    add(demand());
    for (std::size_t i = 0; i < stubborn_.size(); ++i) {
      const Op op = stubborn_[i];
      if (problem_.CanApply(op, state_)) {
        Set(choices_, position(op));
        add_all_in_flight([&](Op other) { return problem_.Conflict(op, other); });
      } else {
        const auto blockers = problem_.Blockers(op, state_);
        add_all_in_flight([&](Op other) { return problem_.MayBring(other, blockers); });
      }
    }
  }

  void Push() {
    if (problem_.keys() == 1) {
      ChooseAll();
    } else {
      ChooseStubborn();
    }
    frames_.push_back({turn_, state_, static_cast<std::uint32_t>(order_.size())});
    frame_bits_.insert(frame_bits_.end(), in_order_.begin(), in_order_.end());
    frame_bits_.insert(frame_bits_.end(), choices_.begin(), choices_.end());
  }

  void RestoreTop() {
    const Frame& frame = frames_.back();
    while (turn_ > frame.turn) PreviousTurn();
    state_ = frame.state;
    while (order_.size() > frame.order_size) PopFromOrder();
    const Word* bits = frame_bits_.data() + frame_bits_.size() - (words_ * 2 + kind_words_);
    std::copy(bits, bits + words_, in_order_.begin());
  }

  // Whether an equivalent operation returns earlier and is not yet ordered.
  bool HasTwinInFlight(Op op) const {
    const Problem::Entry& entry = problem_.operations()[op];
    if (required_of_sort_[entry.sort] < (entry.required ? 2U : 1U)) return false;
    return AnyInFlight(writers_, [&](Place place) {
      const Problem::Entry& twin = problem_.operations()[at_place_[place]];
      return twin.sort == entry.sort && (!entry.required || twin.last < entry.last);
    });
  }

  bool Try(Op op) {
    ++steps_;
    Problem::State next = 0;
    if (HasTwinInFlight(op) || !problem_.Apply(op, state_, &next)) return false;
    const Problem::State before = state_;
    if (next == before && !problem_.operations()[op].required) return false;
    state_ = next;
    PutInOrder(op);
    if (next == before) return true;
    OrderMatchingReads();
    doomed_ = Doomed(before);
    return true;
  }

  // Takes the next possible choice: the demand, then other in-flight required operations by place, then unknown ones.
  // Returns false if none is left.
  bool TryNext(Frame& frame) {
    const Place demanded = places_[demand()];
    const auto places = static_cast<std::uint32_t>(words_ * 64);
    const Word* choices = frame_bits_.data() + frame_bits_.size() - (words_ + kind_words_);
    const auto all = static_cast<std::uint32_t>((words_ + kind_words_) * 64);
    if (frame.next_choice == 0) {
      ++frame.next_choice;
      if (((choices[demanded / 64] >> (demanded % 64)) & 1) != 0 && Try(demand())) return true;
    }
    while (frame.next_choice <= all) {
      const std::uint32_t position = frame.next_choice - 1;
      const Word rest = choices[position / 64] >> (position % 64);
      if (rest == 0) {
        frame.next_choice = (position / 64 + 1) * 64 + 1;
        continue;
      }
      const std::uint32_t found = position + static_cast<std::uint32_t>(std::countr_zero(rest));
      frame.next_choice = found + 2;
      if (found < places) {
        if (found != demanded && !Test(in_order_, found) && Try(at_place_[found])) return true;
      } else if (found - places < kinds_.size()) {
        const UnknownKind& kind = kinds_[found - places];
        if (IsAvailable(kind) && Try(kind.members[kind.used])) return true;
      }
    }
    return false;
  }

  // Backtracks to the latest configuration with an untried choice, and takes it. Returns false if there is none.
  bool TakeNextChoice(std::uint64_t steps_max) {
    while (!frames_.empty() && steps_ <= steps_max) {
      doomed_ = false;
      if (TryNext(frames_.back())) {
        if (!doomed_) return true;
      } else {
        frames_.pop_back();
        frame_bits_.resize(frame_bits_.size() - (words_ * 2 + kind_words_));
      }
      if (!frames_.empty()) RestoreTop();
    }
    return false;
  }

  Problem& problem_;
  std::vector<Place> places_;              // by operation; required ones only
  std::vector<std::vector<Op>> entering_;  // by turn: required operations callable from then on
  std::vector<std::vector<Kind>> entering_kinds_;  // by turn: kinds that get a member
  std::vector<UnknownKind> kinds_;
  std::vector<Kind> kind_of_sort_;
  std::vector<std::uint32_t> required_of_sort_;  // number of required operations, by sort
  std::size_t words_ = 1;                        // size of a set of places
  std::size_t kind_words_ = 0;                   // size of a set of kinds

  // The configuration.
  Turn turn_ = 0;
  Problem::State state_ = 0;
  std::vector<Word> in_order_;  // places of in-flight operations already ordered
  std::vector<Op> order_;
  bool doomed_ = false;

  // The operations in flight at this turn.
  std::vector<Op> at_place_;
  std::vector<Word> readers_;  // places of the read-only ones
  std::vector<Word> writers_;  // places of the others

  // By fact: the number of unordered required operations that need it, and of unordered ones that may establish it.
  std::vector<std::uint32_t> needing_;
  std::vector<std::uint32_t> bringing_;

  std::vector<Frame> frames_;
  std::vector<Word> frame_bits_;
  std::vector<Word> choices_;  // places, then kinds, of the configuration to be pushed
  std::vector<Op> stubborn_;
  std::vector<Word> marked_;

  // Visited configurations, without their unknown operations. Each has a linked list with one element per visit: the
  // number of operations used of each kind that is still useful at that turn.
  RowTable visited_;
  std::vector<std::uint32_t> row_;
  std::vector<std::uint32_t> chains_;  // by name in visited_: offset in used_ + 1, or 0
  std::vector<std::uint32_t> used_;    // next offset + 1 or 0, then counts
  std::vector<std::uint32_t> used_now_;

  std::uint64_t steps_ = 0;
};

}  // namespace

SearchResult FindOrder(Problem problem, std::uint64_t steps_max, const VisitOrder& visit) {
  Search search(problem);
  const Verdict verdict = search.Run(steps_max, visit);
  return {verdict, search.steps(), search.Order()};
}

}  // namespace lockstep::sim::history
