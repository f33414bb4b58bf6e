#include "tools/starling/copy/whole_key.h"

#include <utility>

namespace starling::cli {
namespace {

constexpr std::size_t element_head_bytes = 4 * packed_bytes;
constexpr std::uint64_t spooled_without_ttl = UINT64_MAX;

std::string read_spooled(Spool& spool, std::uint64_t offset, std::size_t size) {
  std::string bytes(size, '\0');
  for (std::size_t done = 0; done < size;) {
    const auto got = spool.read(offset + done, std::span{bytes}.subspan(done)).value_or(0);
    if (got == 0) break;
    done += got;
  }
  return bytes;
}

}

void ElementSpool::add(const Element& element) {
  heads_.append(packed(bytes_.size()) + packed(element.name.size()) + packed(element.value.size()) +
                packed(element.ttl.value_or(spooled_without_ttl)));
  bytes_.append(element.name);
  bytes_.append(element.value);
  ++size_;
}

Element ElementSpool::at(std::int64_t index) {
  const auto head = read_spooled(heads_, static_cast<std::uint64_t>(index) * element_head_bytes,
                                 element_head_bytes);
  const auto offset = unpacked(head);
  const auto name_bytes = unpacked(head, packed_bytes);
  Element element{read_spooled(bytes_, offset, name_bytes),
                  read_spooled(bytes_, offset + name_bytes, unpacked(head, 2 * packed_bytes))};
  if (const auto ttl = unpacked(head, 3 * packed_bytes); ttl != spooled_without_ttl)
    element.ttl = ttl;
  return status() ? std::move(element) : Element{};
}

Outcome<void> ElementSpool::split(KeyPart part, const std::function<Outcome<void>(KeyPart)>& take) {
  std::size_t bytes = 0;
  for (std::int64_t index = 0; index < size_; ++index) {
    auto element = at(index);
    if (!status()) return status();
    const auto more = element.name.size() + element.value.size();
    if (index > 0 && (part.elements.size() == part_elements_max || bytes + more > part_bytes_max)) {
      KeyPart next{part.key, part.type, false, {}, part.ttl};
      STARLING_TRY(take(std::exchange(part, std::move(next))));
      bytes = 0;
    }
    bytes += more;
    part.elements.push_back(std::move(element));
  }
  return size_ == 0 ? Outcome<void>{} : take(std::move(part));
}

}
