// Commands on points, which are members of a sorted set (geohash.h).

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/limits.h"
#include "resp/data/elements.h"
#include "resp/data/geohash.h"
#include "resp/dispatch/commands.h"
#include "resp/protocol/argument_reader.h"

namespace starling::resp::commands {
namespace {

std::string with_decimals(double number, int places) {
  std::array<char, 330> text;  // The largest double has 309 digits.
  const auto written =
      std::to_chars(text.begin(), text.end(), number, std::chars_format::fixed, places);
  return {text.begin(), written.ptr};
}

void reply_distance(Reply& reply, double distance) { reply.bulk(with_decimals(distance, 4)); }

void reply_point(Reply& reply, geo::Point point) {
  reply.array(2);
  reply.number(point.longitude);
  reply.number(point.latitude);
}

geo::Point point_of_score(double score) { return geo::point_of(geo::hash_of_score(score)); }

std::optional<geo::Point> find_point(node::Collection& zset, core::BytesView name) {
  const auto member = zset.find(Type::zset, name);
  return member ? std::optional{point_of_score(member->score)} : std::nullopt;
}

geo::Point read_place(ArgumentReader& in) {
  const geo::Point point{.longitude = in.real(), .latitude = in.real()};
  if (!point.is_on_map()) {
    in.fail(fmt::format("ERR invalid longitude,latitude pair {},{}",
                        with_decimals(point.longitude, 6), with_decimals(point.latitude, 6)));
  }
  return point;
}

// In metres.
double read_unit(ArgumentReader& in) {
  if (in.accept("km")) return 1000;
  if (in.accept("ft")) return 0.3048;
  if (in.accept("mi")) return 1609.34;
  in.require(in.accept("m"), "ERR unsupported unit provided. please use M, KM, FT, MI");
  return 1;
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
  bool with_point = false;
  std::size_t target = 0;  // Index of the key for the result; 0: the result is the reply.
  bool stores_distance = false;

  std::size_t details() const { return std::size_t{with_distance} + with_hash + with_point; }
};

void read_coordinates(ArgumentReader& in, GeoSearch& search) {
  search.area.centre = read_place(in);
  search.centre = GeoSearch::Centre::coordinates;
}

void read_member(ArgumentReader& in, GeoSearch& search) {
  const auto point = find_point(*search.zset, in.next());
  in.require(point || search.zset->state().size == 0, "ERR could not decode requested zset member");
  search.area.centre = point.value_or(geo::Point{});
  search.centre = GeoSearch::Centre::member;
}

void read_size(ArgumentReader& in, bool is_circle, GeoSearch& search) {
  const auto width = in.real(is_circle ? "ERR need numeric radius" : "ERR need numeric width");
  const auto height = is_circle ? width : in.real("ERR need numeric height");
  if (width < 0 || height < 0)
    in.fail(is_circle ? "ERR radius cannot be negative" : "ERR height or width cannot be negative");
  search.unit = read_unit(in);
  const auto scale = is_circle ? search.unit : search.unit / 2;
  search.area = {search.area.centre, width * scale, height * scale, is_circle};
}

// Reads one option. `has_area`: the command is GEORADIUS or one of its kin, whose area comes before
// the options.
void read_search_option(ArgumentReader& in, bool may_store, bool has_area, GeoSearch& search) {
  using Centre = GeoSearch::Centre;
  if (in.accept_flag("withdist", search.with_distance)) return;
  if (in.accept_flag("withhash", search.with_hash)) return;
  if (in.accept_flag("withcoord", search.with_point)) return;
  if (in.accept_flag("any", search.accepts_any)) return;
  if (may_store && !has_area && in.accept_flag("storedist", search.stores_distance)) return;
  const bool has_size = search.unit != 0;
  if (in.accept("asc")) {
    search.order = GeoSearch::Order::nearest_first;
  } else if (in.accept("desc")) {
    search.order = GeoSearch::Order::farthest_first;
  } else if (in.accept("count")) {
    const auto count = in.integer();
    in.require(count > 0, "ERR COUNT must be > 0");
    search.count = static_cast<std::uint64_t>(count);
  } else if (has_area) {
    search.stores_distance = in.accept("storedist");
    in.require(may_store && (search.stores_distance || in.accept("store")));
    search.target = in.position();
    in.next();
  } else if (search.centre != Centre::coordinates && in.accept("frommember", 1)) {
    read_member(in, search);
  } else if (search.centre != Centre::member && in.accept("fromlonlat", 2)) {
    read_coordinates(in, search);
  } else if ((!has_size || search.area.is_circle) && in.accept("byradius", 2)) {
    read_size(in, true, search);
  } else if ((!has_size || !search.area.is_circle) && in.accept("bybox", 3)) {
    read_size(in, false, search);
  } else {
    in.fail();
  }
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
    const auto metres = search.area.distance_within(point_of_score(member.score));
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
  if (search.with_point) reply_point(reply, point_of_score(score));
}

// Reads the remaining options first.
void run_search(DataCall& call, ArgumentReader& in, bool has_area, GeoSearch& search) {
  const bool may_store = call.request.command->has(flag_write);
  while (in.has_more()) read_search_option(in, may_store, has_area, search);
  if (in.has_failed()) return call.reply.error(in.error());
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
  ArgumentReader in{call.request.arguments, key + 1};
  if (search.zset != nullptr) run_search(call, in, false, search);
}

void search_by_radius(DataCall& call, void (*read_centre)(ArgumentReader&, GeoSearch&)) {
  GeoSearch search{call.open(1, Type::zset)};
  if (search.zset == nullptr) return;
  ArgumentReader in{call.request.arguments, 2};
  read_centre(in, search);
  read_size(in, true, search);
  run_search(call, in, true, search);
}

// Replies an array, with one item for each argument behind the key.
void reply_each_point(DataCall& call, void (*reply_one)(Reply&, std::optional<geo::Point>)) {
  auto* zset = call.open(1, Type::zset);
  if (zset == nullptr) return;
  call.reply.array(call.arguments() - 2);
  for (std::size_t at = 2; at < call.arguments() && !call.reply.is_cut(); ++at) {
    reply_one(call.reply, find_point(*zset, call.argument(at)));
  }
}

}

void geoadd(DataCall& call) {
  ScoreRules rules;
  ArgumentReader in{call.request.arguments, 2};
  while (in.accept_flag("nx", rules.only_new) || in.accept_flag("xx", rules.only_present) ||
         in.accept_flag("ch", rules.counts_changed)) {
  }
  const auto rest = in.remaining();
  if (rest == 0 || rest % 3 != 0 || (rules.only_new && rules.only_present)) {
    return call.reply.error(texts::syntax);
  }
  if (!may_change(call, rest / 3)) return;
  std::vector<Element> members;
  while (in.has_more()) {
    const auto point = read_place(in);
    if (in.has_failed()) return call.reply.error(in.error());
    members.push_back({.name = in.next(), .score = static_cast<double>(geo::hash_of(point))});
  }
  put_scored(call, rules, members);
}

void geopos(DataCall& call) {
  reply_each_point(call, [](Reply& reply, std::optional<geo::Point> point) {
    point ? reply_point(reply, *point) : reply.null_array();
  });
}

void geohash(DataCall& call) {
  reply_each_point(call, [](Reply& reply, std::optional<geo::Point> point) {
    point ? reply.bulk(geo::letters_of(*point)) : reply.null();
  });
}

void geodist(DataCall& call) {
  if (call.arguments() > 5) return call.reply.error(texts::syntax);
  ArgumentReader in{call.request.arguments, 4};
  const auto unit = in.has_more() ? read_unit(in) : 1.0;
  if (in.has_failed()) return call.reply.error(in.error());
  auto* zset = call.open(1, Type::zset);
  if (zset == nullptr) return;
  const auto from = find_point(*zset, call.argument(2));
  const auto to = find_point(*zset, call.argument(3));
  from&& to ? reply_distance(call.reply, geo::distance(*from, *to) / unit) : call.reply.null();
}

void georadius(DataCall& call) { search_by_radius(call, read_coordinates); }
void georadiusbymember(DataCall& call) { search_by_radius(call, read_member); }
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
