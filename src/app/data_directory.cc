#include "app/data_directory.h"

#include <fmt/core.h>

#include "app/data_dir/backup.h"
#include "app/data_dir/host_check.h"
#include "app/data_dir/identity.h"
#include "app/data_dir/identity_copy.h"
#include "app/data_dir/permissions.h"
#include "app/data_dir/satellite_enrolment.h"
#include "app/runtime/process.h"
#include "config/text_file.h"
#include "store/takeover.h"
#include "text/words.h"

namespace starling::app {
namespace {

// Addresses in the copy of the identity may be this old. Changes of members are copied immediately.
constexpr core::Duration identity_copy_interval = std::chrono::seconds{60};

const char* advice_for_lost_store(const std::string& data_dir) {
  const auto enrolment = read_enrolment(data_dir);
  if (enrolment && enrolment->answer) {
    return ". Move everything except the file named satellite out of the directory, and restart. "
           "This satellite then downloads its scope again. Its local databases, and whatever it "
           "had not uploaded, are lost";
  }
  return ". Move the directory aside and restart, then run starling invite on another member and "
         "starling join here to copy the data from the cluster";
}

}

core::Result<void> DataDirectory::open(const store::RocksOptions& options, const Reader& read) {
  was_exposed_ = !restrict_data_dir(settings_.data_dir, settings_.resp.socket);
  STARLING_TRY(check_whole(settings_.data_dir));
  remove_backup_for_client(settings_.data_dir);
  auto opened = open_once(options, read);
  // Some damage is only found when the data is read.
  if (!opened && opened.error().code == core::Errc::corrupt && !is_mended_) {
    store_.reset();
    auto marked = store::mark_damaged(settings_.data_dir, opened.error().detail);
    opened = marked ? open_once(options, read) : marked;
  }
  if (!opened && opened.error().code == core::Errc::corrupt && !store_)
    opened.error().detail += advice_for_lost_store(settings_.data_dir);
  if (opened) files_in_quarantine_ = store::files_in_quarantine(settings_.data_dir);
  return opened;
}

bool DataDirectory::is_exposed() const {
  return was_exposed_ && config::is_open_to_others(settings_.data_dir);
}

core::Result<void> DataDirectory::open_once(const store::RocksOptions& options,
                                            const Reader& read) {
  auto opened = STARLING_TRY(store::open_or_salvage(options, [this](std::uint64_t records) {
    Supervisor{}.busy("repairing the store: " + std::to_string(records) + " records");
    notice({core::Severity::info, "store", "repairing the store"});
  }));
  store_ = std::move(opened.store);
  if (opened.salvage) {
    STARLING_TRY(note_salvage(*opened.salvage));
  }
  STARLING_TRY(convert_store(store_, options, loop_.now().wall, [this](std::uint64_t records) {
    Supervisor{}.busy("becoming a satellite: " + std::to_string(records) + " records");
    notice({core::Severity::info, "store", "keeping the keys of the scope, and erasing the rest"});
  }));
  STARLING_TRY(prepare_identity());
  return read();
}

// If the store is damaged again right after a repair, another repair will not help.
bool DataDirectory::schedule_repair(const core::Error& error) {
  return error.code == core::Errc::corrupt && !is_mended_ &&
         store::mark_damaged(settings_.data_dir, error.detail);
}

core::Result<void> DataDirectory::note_salvage(const store::Salvage& salvage) {
  log_.write(core::Severity::alarm,
             "the store was damaged and has been repaired; peers will send the missing records",
             {{"set_aside", text::join(salvage.damaged, " ")},
              {"quarantine", settings_.data_dir + "/quarantine"},
              {"records_kept", std::to_string(salvage.records)},
              {"values_unreadable", std::to_string(salvage.lost_values)}},
             loop_.now().wall);
  is_mended_ = true;
  const auto recovered = STARLING_TRY(recover_identity(*store_, settings_.data_dir));
  if (recovered) {
    notice({core::Severity::alarm, "identity",
            "this node's own metadata was damaged, so it will rejoin its cluster under a new id"});
  }
  STARLING_TRY(note_loss(*store_));
  STARLING_TRY(stop_uploading_rows(*store_));
  return store::unmark_damaged(settings_.data_dir);
}

core::Result<void> DataDirectory::prepare_identity() {
  is_satellite_ = STARLING_TRY(prepare_satellite(
      *store_, settings_, loop_.now().wall, [this](const core::Notice& what) { notice(what); }));
  if (is_satellite_) return {};
  if (settings_.peers.await_join) {
    STARLING_TRY(await_join_if_new(*store_));
  }
  const auto is_waiting =
      STARLING_TRY(settings_.peers.has_token() ? await_join_if_unused(*store_) : false);
  return check_host(settings_.data_dir, settings_.host_id, [&](const Move& move) {
    discard_enrolment(settings_.data_dir);
    // Each copy of a waiting store gets its own id when it joins.
    if (is_waiting) return core::Result<void>{};
    const auto stored = read_identity(*store_);
    if (stored && stored->id) {
      // So does a store that has left, which accepts no writes until then.
      if (read_number(*store_, ports::Meta::left_as).value_or(0) == stored->id.value)
        return core::Result<void>{};
      notice({core::Severity::warning, "identity",
              fmt::format("{}, so this node is taking a new id. If the original node is no longer "
                          "running, run: starling cluster forget {}",
                          move.evidence, core::to_text(stored->id)),
              core::Notice::Kind::other, stored->id});
    }
    using enum membership::Image::Kind;
    return renew_identity_of_copy(*store_, move.is_ephemeral ? ephemeral : copied);
  });
}

bool DataDirectory::copy_identity(const membership::Roster& roster, net::WorkerPool& workers) {
  if (is_copying_identity_) return false;
  const auto now = loop_.now().instant;
  const std::pair hashes{roster.hash(), roster.hash_of_keys()};
  if (std::exchange(roster_seen_, hashes) == hashes && now < copy_due_at_) return false;
  copy_due_at_ = now + identity_copy_interval;
  // After a failure, such as a full disk, the old copy stays until the next try.
  is_copying_identity_ =
      workers.submit([this] { static_cast<void>(save_identity_copy(*store_, settings_.data_dir)); },
                     [this] { is_copying_identity_ = false; });
  return true;
}

}
