#include "anchors/leaf.h"

#include "core/little_endian.h"
#include "crdt/element.h"
#include "identity/node_key.h"

namespace starling::anchors {

ItemName name_at(core::BytesView position) {
  constexpr core::BytesView end_of_name{"\0\1", 2};
  const auto key_end = position.find(end_of_name);
  ItemName name{core::space_of(position), core::unescape(position.substr(1, key_end - 1))};
  auto rest = position.substr(key_end + end_of_name.size() + sizeof core::kind_string);
  if (rest.empty()) return name;
  rest.remove_suffix(end_of_name.size());
  name.type = crdt::type_of(static_cast<core::Kind>(rest.front()));
  name.element = core::unescape(rest.substr(1));
  return name;
}

core::BytesView long_name_of(const history::LastingItem& item) {
  return item.name.size() > core::limits::short_name_bytes_max ? item.name : core::BytesView{};
}

core::Bytes value_of(const history::LastingItem& item) {
  return item.type == crdt::Type::zset ? crdt::score_text(item.value.score) : item.value.text;
}

LeafHasher::LeafHasher(core::BytesView cluster_secret)
    : hasher_{identity::hmac_sha256(cluster_secret, "starling/anchor-mask/v1")} {}

Digest LeafHasher::inner(const history::LastingItem& item) {
  return hash_parts(2,
                    {identity::bytes_of(mask(item.position)), long_name_of(item), value_of(item)});
}

Digest LeafHasher::leaf(core::BytesView position, core::BytesView inner_hash) {
  const auto [database, key, type, element] = name_at(position);
  return hash_parts(0, {std::to_string(database), key, crdt::name_of(type), element, inner_hash});
}

Digest LeafHasher::hash_parts(char tag, std::initializer_list<core::BytesView> parts) {
  input_.assign(1, tag);
  for (const auto part : parts) {
    core::append_little_endian(input_, part.size(), 4);
    input_ += part;
  }
  return hasher_.sha256(input_);
}

}
