#pragma once
// Estimates the size of a message on the wire from its fields: keys and values at full length,
// fingerprints, items and heads at their packed widths, and a few bytes of framing. The result is
// within a few per cent of the codec's output. It is used for limits and metrics, never for a
// decision on which both sides must agree.

#include <cstddef>

#include "reconcile/common/messages.h"

namespace starling::reconcile {

std::size_t size_of(const PullReply& reply);
std::size_t size_of(const Message& message);

std::size_t size_of(const core::Range& range);
std::size_t size_of(const Division& division);
std::size_t size_of(const ItemList& list);
std::size_t size_of(const Wanted& wanted);
std::size_t size_of(const ports::KeyedRecord& record);
std::size_t size_of(const merkle::KeyHead& head);

}
