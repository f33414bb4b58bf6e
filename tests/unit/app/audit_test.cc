#include <doctest/doctest.h>

#include "policy/forecast.h"
#include "policy/observations.h"
#include "support/memory_store.h"

namespace starling::policy::audit_test {
namespace {

constexpr core::WallTime now{500'000 * hour_ms};

struct Log {
  store::Disk disk{core::Prng{1}};
  store::MemoryStore tables{disk};

  void write(std::vector<ports::TableChange> changes) {
    ports::Batch batch;
    batch.tables = std::move(changes);
    REQUIRE(tables.write_blocking(batch).has_value());
  }
  std::vector<AuditEntry> read(AuditKind kind) const {
    return read_audit(*tables.snapshot(), kind).value();
  }
  void trim(core::WallTime at) { write(trim_audit(*tables.snapshot(), at).value()); }
};

}

TEST_CASE("a violation that lasts longer than the log is still in it") {
  Log log;
  const Violation violation{"E", Check::disk, {now.ms - 1000 * hour_ms}, {}, "3 %\nfree"};
  log.write({change_of(entry_of(violation, violation.from)), change_of(entry_of(violation, now))});
  log.trim({});
  CHECK(log.read(AuditKind::violation).size() == 2);
  log.trim(now);
  REQUIRE(log.read(AuditKind::violation).size() == 1);
  Observations seen;
  seen.add(log.read(AuditKind::violation).front());
  seen.drop_before(now);
  REQUIRE(seen.violations.size() == 1);
  CHECK(seen.violations.begin()->second.from.ms == violation.from.ms);
  CHECK(seen.violations.begin()->second.evidence == "3 % free");
}

TEST_CASE("a full kind of the log loses its oldest entries, says so, and spares the others") {
  Log log;
  log.write({change_of({AuditKind::violation, {now.ms - 9}, "", ""})});
  for (const int ago : {3, 2, 1})
    log.write({change_of(
        {AuditKind::correction, {now.ms - ago}, "", core::Bytes(audit_kind_bytes_max / 3, 'x')})});
  log.trim(now);
  CHECK(log.read(AuditKind::correction).front().at.ms == now.ms - 2);
  CHECK(log.read(AuditKind::violation).size() == 1);
  CHECK(log.read(AuditKind::event).size() == 1);
}

}
