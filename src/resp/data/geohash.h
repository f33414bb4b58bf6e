#pragma once
// Encodes coordinates as sorted set scores, using the same values as Redis. A score interleaves 26
// bits of longitude with 26 bits of latitude, so each cell of a coarser grid corresponds to one
// contiguous range of scores.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace starling::resp::geo {

struct Point {  // In degrees.
  double longitude = 0;
  double latitude = 0;

  // The map ends some degrees before the poles.
  bool is_on_map() const;
};

// Requires is_on_map().
std::uint64_t hash_of(Point point);
// Accepts any score, because ZADD can store arbitrary values.
std::uint64_t hash_of_score(double score);
// The middle of the smallest cell.
Point point_of(std::uint64_t hash);
// The eleven letters of a standard geohash.
std::string letters_of(Point point);
// In metres, along the surface.
double distance(Point a, Point b);

// A circle or a box. Lengths are in metres.
struct Area {
  Point centre{};
  double half_width = 0;  // For a circle, both are its radius.
  double half_height = 0;
  bool is_circle = true;

  // The distance from the centre; none if the point is outside.
  std::optional<double> distance_within(Point point) const;
};

struct HashRange {
  std::uint64_t begin;
  std::uint64_t end;  // Not included.

  friend auto operator<=>(const HashRange&, const HashRange&) = default;
};
// At most twenty ranges, which do not overlap and contain every point of the area. The first
// one contains its centre.
std::vector<HashRange> cover(const Area& area);

}
