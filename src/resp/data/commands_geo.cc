// Commands on places, which are members of a sorted set (geohash.h).

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/limits.h"
#include "resp/data/arguments.h"
#include "resp/data/elements.h"
#include "resp/data/geohash.h"
#include "resp/dispatch/commands.h"

namespace starling::resp::commands {
namespace {

std::string with_places(double number, int places) {
  std::array<char, 330> text;  // The largest double has 309 digits.
  const auto written =
      std::to_chars(text.begin(), text.end(), number, std::chars_format::fixed, places);
  return {text.begin(), written.ptr};
}

void reply_distance(Reply& reply, double distance) { reply.bulk(with_places(distance, 4)); }

void reply_place(Reply& reply, geo::Place place) {
  reply.array(2);
  reply.number(place.longitude);
  reply.number(place.latitude);
}

geo::Place place_of_score(double score) { return geo::place_of(geo::hash_of_score(score)); }

std::optional<geo::Place> find_place(node::Collection& zset, core::BytesView name) {
  const auto member = zset.find(Type::zset, name);
  return member ? std::optional{place_of_score(member->score)} : std::nullopt;
}

// Parses two arguments.
std::optional<geo::Place> place_at(DataCall& call, std::size_t index) {
  const auto longitude = double_at(call, index);
  const auto latitude = longitude ? double_at(call, index + 1) : std::nullopt;
  if (!latitude) return std::nullopt;
  if (const geo::Place place{*longitude, *latitude}; place.is_on_map()) return place;
  return reply_error(call, "ERR invalid longitude,latitude pair " + with_places(*longitude, 6) +
                               "," + with_places(*latitude, 6));
}

// In metres.
std::optional<double> unit_at(DataCall& call, std::size_t index) {
  if (is_word_at(call, index, "m")) return 1;
  if (is_word_at(call, index, "km")) return 1000;
  if (is_word_at(call, index, "ft")) return 0.3048;
  if (is_word_at(call, index, "mi")) return 1609.34;
  return reply_error(call, "ERR unsupported unit provided. please use M, KM, FT, MI");
}

// ---- searches -----------------------------------------------------------------------------------

struct GeoSearch {
  enum class Order : std::uint8_t { any, nearest_first, farthest_first };
  enum class Centre : std::uint8_t { missing, member, coordinates };

  node::Collection* zset = nullptr;
  geo::Area area{};
  Centre centre = Centre::missing;
  double unit = 0;  // In metres; 0: the size of the area is missing.
  Order order = Order::any;
  std::uint64_t count = 0;   // At most; 0: all.
  bool accepts_any = false;  // The first that are found, not the nearest.
  bool with_distance = false;
  bool with_hash = false;
  bool with_place = false;
  std::size_t target = 0;  // Index of the key for the result; 0: the result is the reply.
  bool stores_distance = false;

  std::size_t details() const { return std::size_t{with_distance} + with_hash + with_place; }
};

// The functions `parse_…` read the arguments from `index` on. False: the reply is an error.
bool parse_coordinates(DataCall& call, std::size_t index, GeoSearch& search) {
  const auto place = place_at(call, index);
  search.area.centre = place.value_or(geo::Place{});
  search.centre = GeoSearch::Centre::coordinates;
  return place.has_value();
}

bool parse_member(DataCall& call, std::size_t index, GeoSearch& search) {
  const auto place = find_place(*search.zset, call.argument(index));
  search.area.centre = place.value_or(geo::Place{});
  search.centre = GeoSearch::Centre::member;
  if (place || search.zset->state().size == 0) return true;
  call.reply.error("ERR could not decode requested zset member");
  return false;
}

bool parse_size(DataCall& call, std::size_t index, bool is_circle, GeoSearch& search) {
  const auto width =
      double_at(call, index, is_circle ? "ERR need numeric radius" : "ERR need numeric width");
  const auto height =
      is_circle || !width ? width : double_at(call, ++index, "ERR need numeric height");
  if (!height) return false;
  if (*width < 0 || *height < 0) {
    call.reply.error(is_circle ? "ERR radius cannot be negative"
                               : "ERR height or width cannot be negative");
    return false;
  }
  const auto unit = unit_at(call, index + 1);
  if (!unit) return false;
  const auto scale = is_circle ? *unit : *unit / 2;
  search.area = {search.area.centre, *width * scale, *height * scale, is_circle};
  search.unit = *unit;
  return true;
}

bool parse_count(DataCall& call, std::size_t index, GeoSearch& search) {
  const auto count = integer_at(call, index);
  if (!count) return false;
  if (*count <= 0) call.reply.error("ERR COUNT must be > 0");
  search.count = static_cast<std::uint64_t>(*count);
  return *count > 0;
}

// Takes an option that is one word, and that all searches have. False: it is none of these.
bool parse_switch(const DataCall& call, std::size_t index, GeoSearch& search) {
  const auto takes = [&](std::string_view word, auto& option, auto value) {
    if (!is_word_at(call, index, word)) return false;
    option = value;
    return true;
  };
  return takes("withdist", search.with_distance, true) ||
         takes("withhash", search.with_hash, true) || takes("withcoord", search.with_place, true) ||
         takes("any", search.accepts_any, true) ||
         takes("asc", search.order, GeoSearch::Order::nearest_first) ||
         takes("desc", search.order, GeoSearch::Order::farthest_first);
}

// `has_area`: the command is GEORADIUS or one of its kin, whose area comes before the options.
bool parse_search_options(DataCall& call, std::size_t first, bool has_area, GeoSearch& search) {
  using Centre = GeoSearch::Centre;
  const bool may_store = call.request.command->has(flag_write);
  for (auto at = first; at < call.arguments(); ++at) {
    const auto values = at + 1;
    const auto is_option = [&](std::string_view word, std::size_t count) {
      if (!is_word_at(call, at, word) || at + count >= call.arguments()) return false;
      at += count;
      return true;
    };
    const bool has_size = search.unit != 0;
    bool is_good = true;
    if (parse_switch(call, at, search)) continue;
    if (is_option("count", 1)) {
      is_good = parse_count(call, values, search);
    } else if (may_store && has_area && (is_option("store", 1) || is_option("storedist", 1))) {
      search.target = values;
      search.stores_distance = is_word_at(call, values - 1, "storedist");
    } else if (may_store && !has_area && is_option("storedist", 0)) {
      search.stores_distance = true;
    } else if (!has_area && search.centre != Centre::coordinates && is_option("frommember", 1)) {
      is_good = parse_member(call, values, search);
    } else if (!has_area && search.centre != Centre::member && is_option("fromlonlat", 2)) {
      is_good = parse_coordinates(call, values, search);
    } else if (!has_area && (!has_size || search.area.is_circle) && is_option("byradius", 2)) {
      is_good = parse_size(call, values, true, search);
    } else if (!has_area && (!has_size || !search.area.is_circle) && is_option("bybox", 3)) {
      is_good = parse_size(call, values, false, search);
    } else {
      call.reply.error(texts::syntax);
      return false;
    }
    if (!is_good) return false;
  }
  return true;
}

// Empty if the options fit together.
std::string geo_search_error(const DataCall& call, const GeoSearch& search) {
  if (search.target != 0 && search.details() > 0) {
    return std::string{search.target == 1 ? "ERR GEOSEARCHSTORE"
                                          : "ERR STORE option in GEORADIUS"} +
           " is not compatible with WITHDIST, WITHHASH and WITHCOORD options";
  }
  if (search.centre == GeoSearch::Centre::missing) {
    return "ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for " + call.argument(0);
  }
  if (search.unit == 0) {
    return "ERR exactly one of BYRADIUS and BYBOX can be specified for " + call.argument(0);
  }
  if (search.accepts_any && search.count == 0)
    return "ERR the ANY argument requires COUNT argument";
  const bool is_too_large = call.argument(search.target).size() > core::limits::key_bytes_max;
  return is_too_large ? std::string{texts::key_too_large} : "";
}

struct Sighting {
  double distance;  // In the unit of the search.
  ElementCopy* member;
};

// The members in the area, in the order of the result. They refer to `found`.
std::vector<Sighting> find_in_area(const GeoSearch& search, Gathered& found) {
  std::vector<Sighting> sightings;
  bool goes_on = true;
  const auto look_at = [&](const Element& member) {
    const auto metres = search.area.distance_within(place_of_score(member.score));
    if (!metres) return true;
    sightings.push_back({*metres / search.unit, nullptr});
    goes_on = found.add(member) && !(search.accepts_any && sightings.size() == search.count);
    return goes_on;
  };
  for (const auto& [begin, end] : geo::cover(search.area)) {
    if (!goes_on) break;
    search.zset->each_by_score({{static_cast<double>(begin)}, {static_cast<double>(end)}},
                               core::Direction::forwards, 0, look_at);
  }
  if (!found.is_complete()) return {};
  for (std::size_t at = 0; at < sightings.size(); ++at) sightings[at].member = &found.elements[at];
  if (search.order != GeoSearch::Order::any || search.count != 0) {
    const double sign = search.order == GeoSearch::Order::farthest_first ? -1 : 1;
    std::ranges::stable_sort(sightings, {},
                             [&](const Sighting& one) { return sign * one.distance; });
  }
  if (search.count != 0 && search.count < sightings.size()) sightings.resize(search.count);
  return sightings;
}

void reply_sighting(Reply& reply, const GeoSearch& search, const Sighting& sighting) {
  const auto score = sighting.member->score;
  if (search.details() > 0) reply.array(1 + search.details());
  reply.bulk(sighting.member->name);
  if (search.with_distance) reply_distance(reply, sighting.distance);
  if (search.with_hash) reply.count(geo::hash_of_score(score));
  if (search.with_place) reply_place(reply, place_of_score(score));
}

void run_search(DataCall& call, const GeoSearch& search) {
  if (const auto error = geo_search_error(call, search); !error.empty()) {
    return call.reply.error(error);
  }
  Gathered found{call};
  const auto sightings = find_in_area(search, found);
  if (!found.is_complete()) return;
  if (search.target == 0) {
    call.reply.array(sightings.size());
    for (const auto& sighting : sightings) reply_sighting(call.reply, search, sighting);
    return;
  }
  std::vector<ElementCopy> result;
  for (const auto& [distance, member] : sightings) {
    if (search.stores_distance) member->score = distance;
    result.push_back(std::move(*member));
  }
  store_result(call, call.request.key(search.target), Type::zset, result);
}

void search_by_options(DataCall& call, std::size_t key) {
  GeoSearch search{.zset = call.open(key, Type::zset), .target = key - 1};
  if (search.zset != nullptr && parse_search_options(call, key + 1, false, search)) {
    run_search(call, search);
  }
}

// Replies an array, with one item for each argument behind the key.
void reply_each_place(DataCall& call, void (*reply_one)(Reply&, std::optional<geo::Place>)) {
  auto* zset = call.open(1, Type::zset);
  if (zset == nullptr) return;
  call.reply.array(call.arguments() - 2);
  for (std::size_t at = 2; at < call.arguments() && !call.reply.is_cut(); ++at) {
    reply_one(call.reply, find_place(*zset, call.argument(at)));
  }
}

}

void geoadd(DataCall& call) {
  ScoreRules rules;
  std::size_t at = 2;
  const auto takes = [&](std::string_view word, bool& option) {
    return is_word_at(call, at, word) && (option = true);
  };
  while (takes("nx", rules.only_new) || takes("xx", rules.only_present) ||
         takes("ch", rules.counts_changed)) {
    ++at;
  }
  const auto rest = call.arguments() - at;
  if (rest == 0 || rest % 3 != 0 || (rules.only_new && rules.only_present)) {
    return call.reply.error(texts::syntax);
  }
  if (!may_change(call, rest / 3)) return;
  std::vector<Element> members;
  for (; at < call.arguments(); at += 3) {
    const auto place = place_at(call, at);
    if (!place) return;
    members.push_back(
        {.name = call.argument(at + 2), .score = static_cast<double>(geo::hash_of(*place))});
  }
  put_scored(call, rules, members);
}

void geopos(DataCall& call) {
  reply_each_place(call, [](Reply& reply, std::optional<geo::Place> place) {
    place ? reply_place(reply, *place) : reply.null_array();
  });
}

void geohash(DataCall& call) {
  reply_each_place(call, [](Reply& reply, std::optional<geo::Place> place) {
    place ? reply.bulk(geo::letters_of(*place)) : reply.null();
  });
}

void geodist(DataCall& call) {
  if (call.arguments() > 5) return call.reply.error(texts::syntax);
  const auto unit = call.arguments() == 5 ? unit_at(call, 4) : 1.0;
  auto* zset = unit ? call.open(1, Type::zset) : nullptr;
  if (zset == nullptr) return;
  const auto from = find_place(*zset, call.argument(2));
  const auto to = find_place(*zset, call.argument(3));
  from&& to ? reply_distance(call.reply, geo::distance(*from, *to) / *unit) : call.reply.null();
}

void georadius(DataCall& call) {
  GeoSearch search{call.open(1, Type::zset)};
  if (search.zset != nullptr && parse_coordinates(call, 2, search) &&
      parse_size(call, 4, true, search) && parse_search_options(call, 6, true, search)) {
    run_search(call, search);
  }
}

void georadiusbymember(DataCall& call) {
  GeoSearch search{call.open(1, Type::zset)};
  if (search.zset != nullptr && parse_member(call, 2, search) &&
      parse_size(call, 3, true, search) && parse_search_options(call, 5, true, search)) {
    run_search(call, search);
  }
}

void geosearch(DataCall& call) { search_by_options(call, 1); }
void geosearchstore(DataCall& call) { search_by_options(call, 2); }

Rows geo_rows() {
  return {
      {"geoadd", -5, flags_adds | flag_per_node, one_key, "geo", "3.2.0",
       "Adds members or updates their coordinates. Options: NX XX, CH.", geoadd},
      {"geopos", -2, flags_looks, one_key, "geo", "3.2.0",
       "Returns the longitude and latitude of members.", geopos},
      {"geohash", -2, flags_looks, one_key, "geo", "3.2.0", "Returns the geohashes of members.",
       geohash},
      {"geodist", -4, flags_looks, one_key, "geo", "3.2.0",
       "Returns the distance between two members.", geodist},
      {"georadius", -6, flags_stores, one_key, "geo", "3.2.0",
       "Returns or stores the members within a given distance of a point.", georadius},
      {"georadius_ro", -6, flags_looks, one_key, "geo", "3.2.10",
       "Returns the members within a given distance of a point.", georadius},
      {"georadiusbymember", -5, flags_stores, one_key, "geo", "3.2.0",
       "Returns or stores the members within a given distance of another member.",
       georadiusbymember},
      {"georadiusbymember_ro", -5, flags_looks, one_key, "geo", "3.2.10",
       "Returns the members within a given distance of another member.", georadiusbymember},
      {"geosearch", -7, flags_looks, one_key, "geo", "6.2.0",
       "Returns the members in a circle or box.", geosearch},
      {"geosearchstore", -8, flags_stores, two_keys, "geo", "6.2.0",
       "Stores the result of GEOSEARCH in a destination key.", geosearchstore},
  };
}

}
