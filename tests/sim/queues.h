#pragma once
// Lists and streams on real nodes, through partitions, thin links, pauses, kills and power losses.
// Every host adds entries and pushes jobs, and reads all streams with a cursor. The first host pops
// the jobs, and trims what it has read. In three of seven runs, clocks make small steps, and disks
// become slow or are replaced. No disk is copied or corrupt, and no clock is far off.

#include <cstdint>
#include <set>
#include <string>

namespace starling::sim {

struct QueueOutcome {
  std::set<std::string> broken{};  // Promises.
  std::size_t entries_read = 0;
  std::size_t jobs_popped = 0;
  std::size_t waits_seen = 0;  // Reads of a stream in which an entry was waiting.
};

// With `satellites`, the members also keep a catalogue of large keys. `story`: prints what happens
// to the satellites.
QueueOutcome play_queues(std::uint64_t seed, std::size_t satellites = 0, bool story = false);

}
