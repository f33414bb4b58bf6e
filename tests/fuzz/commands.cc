// Redis commands on real nodes, while time passes, disks stall and hosts restart.

#include "fuzz/cluster.h"
#include "fuzz/fuzzers.h"

namespace starling::fuzz {

void fuzz_commands(std::string_view input) {
  const auto lines = lines_of(input);
  Cluster cluster{lines};
  for (const auto& line : lines) cluster.run(line);
  cluster.heal();
  cluster.expect_convergence();
  const auto damage = cluster.find_damage();
  expect(!damage, "no sequence of commands damages the store", damage.value_or(""));
}

}
