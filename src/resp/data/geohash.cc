#include "resp/data/geohash.h"

#include <algorithm>
#include <cmath>
#include <numbers>
#include <set>
#include <string_view>

namespace starling::resp::geo {
namespace {

constexpr int axis_bits = 26;
constexpr std::int64_t axis_cells = std::int64_t{1} << axis_bits;
constexpr double longitude_max = 180;
constexpr double latitude_max = 85.05112878;
constexpr double earth_radius = 6372797.560856;
constexpr double radians_per_degree = std::numbers::pi / 180;

// The axis goes from `-degrees_max` to `degrees_max`. Its upper end lies in a cell of its own.
std::int64_t cell_of(double degrees, double degrees_max) {
  return static_cast<std::int64_t>(
      std::floor((degrees + degrees_max) / (2 * degrees_max) * axis_cells));
}

double middle_of(std::uint64_t cell, double degrees_max) {
  const auto edge = [&](std::uint64_t at) {
    return -degrees_max + static_cast<double>(at) / axis_cells * (2 * degrees_max);
  };
  return std::clamp((edge(cell) + edge(cell + 1)) / 2, -degrees_max, degrees_max);
}

std::uint64_t interleave(std::int64_t column, std::int64_t row) {
  std::uint64_t hash = 0;
  for (int bit = axis_bits; bit >= 0; --bit) {
    hash = hash << 2 | static_cast<std::uint64_t>((column >> bit & 1) << 1 | (row >> bit & 1));
  }
  return hash;
}

std::uint64_t even_bits_of(std::uint64_t hash) {
  std::uint64_t bits = 0;
  for (int bit = 31; bit >= 0; --bit) bits = bits << 1 | (hash >> 2 * bit & 1);
  return bits;
}

double distance_of_latitudes(double a, double b) {
  return earth_radius * std::abs(b * radians_per_degree - a * radians_per_degree);
}

// By how many degrees the longitude of a point in the area can differ from that of its centre.
// `latitude`: the largest that such a point has, north or south.
double longitude_reach(const Area& area, double latitude) {
  const auto half_angle = area.half_width / earth_radius / 2;
  if (half_angle >= std::numbers::pi / 2) return longitude_max;
  const auto sine = std::sin(half_angle) / std::cos(latitude * radians_per_degree);
  return sine >= 1 ? longitude_max : 2 * std::asin(sine) / radians_per_degree;
}

}

bool Point::is_on_map() const {
  return std::abs(longitude) <= longitude_max && std::abs(latitude) <= latitude_max;
}

std::uint64_t hash_of(Point point) {
  return interleave(cell_of(point.longitude, longitude_max), cell_of(point.latitude, latitude_max));
}

std::uint64_t hash_of_score(double score) {
  return static_cast<std::uint64_t>(std::clamp(score, 0.0, 0x1p63));
}

Point point_of(std::uint64_t hash) {
  return {middle_of(even_bits_of(hash >> 1), longitude_max),
          middle_of(even_bits_of(hash), latitude_max)};
}

std::string letters_of(Point point) {
  constexpr std::string_view alphabet = "0123456789bcdefghjkmnpqrstuvwxyz";
  const auto hash =
      interleave(cell_of(point.longitude, longitude_max), cell_of(point.latitude, 90));
  std::string letters;
  for (int shift = 2 * axis_bits - 5; shift >= 0; shift -= 5)
    letters += alphabet[hash >> shift & 31];
  return letters + '0';  // Redis does not use the last two bits.
}

// The haversine formula.
double distance(Point a, Point b) {
  const auto across =
      std::sin((b.longitude * radians_per_degree - a.longitude * radians_per_degree) / 2);
  if (across == 0) return distance_of_latitudes(a.latitude, b.latitude);
  const auto from = a.latitude * radians_per_degree;
  const auto to = b.latitude * radians_per_degree;
  const auto along = std::sin((to - from) / 2);
  const auto square = along * along + std::cos(from) * std::cos(to) * across * across;
  return 2 * earth_radius * std::asin(std::sqrt(std::min(square, 1.0)));
}

std::optional<double> Area::distance_within(Point point) const {
  const auto metres = distance(centre, point);
  const bool is_inside =
      is_circle ? metres <= half_width
                : distance_of_latitudes(centre.latitude, point.latitude) <= half_height &&
                      distance(point, {centre.longitude, point.latitude}) <= half_width;
  return is_inside ? std::optional{metres} : std::nullopt;
}

std::vector<HashRange> cover(const Area& area) {
  const auto latitude_reach = area.half_height / earth_radius / radians_per_degree;
  const auto south = std::max(area.centre.latitude - latitude_reach, -latitude_max);
  const auto north = std::min(area.centre.latitude + latitude_reach, latitude_max);
  const auto reach = longitude_reach(area, std::max(std::abs(south), std::abs(north)));
  const auto left = cell_of(area.centre.longitude - reach, longitude_max);
  const auto right = cell_of(area.centre.longitude + reach, longitude_max);
  const auto bottom = cell_of(south, latitude_max);
  const auto top = cell_of(north, latitude_max);
  // The finest grid in which the area touches at most four by four cells.
  int shift = 0;
  while ((right >> shift) - (left >> shift) > 3 || (top >> shift) - (bottom >> shift) > 3) ++shift;
  std::set<HashRange> ranges;
  const auto columns = axis_cells >> shift;
  for (auto row = bottom >> shift; row <= top >> shift; ++row) {
    const auto add = [&](std::int64_t column) {
      const auto cell = interleave(column, row);
      ranges.insert({cell << 2 * shift, (cell + 1) << 2 * shift});
    };
    for (auto column = left >> shift; column <= right >> shift; ++column) {
      const auto wrapped = column & (columns - 1);
      add(wrapped);
      if (wrapped == 0) add(columns);  // 180° east is 180° west.
    }
  }
  std::vector<HashRange> sorted{ranges.begin(), ranges.end()};
  std::ranges::stable_partition(sorted, [centre = hash_of(area.centre)](const HashRange& range) {
    return range.begin <= centre && centre < range.end;
  });
  return sorted;
}

}
