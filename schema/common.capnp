@0xef429d3c1ff6b7ca;
# Types and rules shared by all protocols.
#
# The following rules apply to every received message, regardless of its sender. A message has at
# most 8 segments, a nesting depth of at most 16, and no leading or trailing bytes. Traversal is
# limited to the number of words in the message, so two pointers must not share a target. Decoding
# allocates at most three times the message size, plus a fixed amount per record in a RecordList. If
# a list is too long, a number is out of range or a key does not parse, the whole message is dropped
# and counted. If it arrived on a link, the link is closed.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("starling::schema");

const protocolVersion :UInt16 = 14;
const oldestProtocolVersion :UInt16 = 14;
# The inclusive range of versions that a node supports. After release 0.4, the range includes the
# previous release's version, to allow rolling upgrades. Two nodes use the newest version that both
# support (see Hello), and every frame begins with it. Increment the version whenever a published
# release would misread a message. Adding a field that is safe to ignore does not require this.

# Numbers that mean the same everywhere:
#   node id        the first 8 bytes of the hash of the node's first key; 0 means no node
#   cluster        cluster id, derived from the cluster's secret without revealing it
#   hlc            hybrid logical clock: milliseconds since 1970 in 48 bits, 16 logical bits
#   cut            a whole second since 1970, at most (2^48 - 1) / 1000. It stands for all versions
#                  whose hlc is at or below that second
#   digest version how records are digested and where the tree is divided
#   key            an encoded key: 'u' + database, the user's key with 0x00 written as 0x00 0xFF, then
#                  0x00 0x01 and one byte for the kind; the user's key is at most 4 KiB. Keys of siblings
#                  and elements contain such a key: see src/core/key.h

struct Range {
  # A half-open, non-empty range of encoded keys, within all key spaces, ["u", 0x88). An end
  # need not be the key of a record; it is at most one byte longer than the longest key.
  begin @0 :Data;
  end @1 :Data;
}

using Record = Data;
# One record without its key: at most 16 MiB of value.
# Little-endian: format version (1 byte), flags (1; 1: tombstone, 2: has an expiry, 4: bare,
# 8: amended, 16: has a context; the top three bits: ChangeKind of core/record.h), hlc (8),
# origin (8), XXH3-64 of the value (8; 0 for a tombstone).
# Then, only when flagged: expiry in milliseconds since 1970 (8, of which 48 bits are used); hlc (8)
# and origin (8) of the last amendment; context: number of entries (1), and for
# each the hlc (8) and origin (8) of a write that the writer had seen, ordered by origin. Last, up to
# the end, the value; none for a tombstone or a bare record. A record is bare where only its head was
# asked for, and in a rumour whose receiver probably holds the value that it amends.

using RecordList = Data;
# Up to 4096 records with their keys. An empty list takes no bytes. This encoding saves about 45
# bytes per record over a List of structs. The heads are stored together to improve compression.
#
#   list    checksum (4 bytes), number of records, bytes of all heads, the heads, then key and value of
#           each record
#   head    flags: the ChangeKind, plus 8: tombstone, 16: expiry, 32: amended, 64: context, 128: bare,
#             256: hash, 512: an entry of a stream that is named after its stamp; the key is the stream's
#           stamp of the newest change; its base is that of the previous record, at first zero
#           if amended: stamp of the write; its base is the newest change
#           if expiry: milliseconds after the newest change, signed
#           if context: number of entries, and their stamps; the base is the write's hlc with origin 0
#           length of the key, length of the value
#           if hash: the value hash (8 bytes)
#   stamp   milliseconds after its base, signed, times 2, plus 1 if the origin is not that of the base
#           logical bits; within the base's millisecond, their difference modulo 2^16
#           the origin (8 bytes), if it is not that of the base
#
# Numbers with a size are little-endian. The others are varints (LEB128), signed ones in zigzag form.
#
# The receiver computes value hashes itself. The sender includes a hash only if that would give a
# different result: for a bare record, or for a corrupt one, which the receiver then drops. The
# checksum is the low half of c, which starts at 0 and becomes mix(c xor value hash) for each record
# (src/core/prng.h).
