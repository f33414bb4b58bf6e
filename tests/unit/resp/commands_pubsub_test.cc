#include <doctest/doctest.h>

#include <string>

#include "core/key.h"
#include "resp/limits.h"
#include "unit/resp/fake_node.h"

namespace starling::resp::commands_pubsub_test {
namespace {

using testing::bulk;
using testing::FakeServer;
using How = node::KeysChanged::How;

std::string told(const std::string& what, const std::string& name, int count) {
  return "*3\r\n" + bulk(what) + bulk(name) + ":" + std::to_string(count) + "\r\n";
}

TEST_CASE("subscribers get messages, with the pattern that matched") {
  FakeServer server;
  CHECK(server.ask("SUBSCRIBE a b") == told("subscribe", "a", 1) + told("subscribe", "b", 2));
  CHECK(server.ask("PSUBSCRIBE a*") == told("psubscribe", "a*", 3));
  CHECK(server.ask("SUBSCRIBE a") == told("subscribe", "a", 3));
  server.service.subscriptions.publish(Subscriptions::Kind::channel, "a", "x");
  CHECK(server.hear() == "*3\r\n" + bulk("message") + bulk("a") + bulk("x") + "*4\r\n" +
                             bulk("pmessage") + bulk("a*") + bulk("a") + bulk("x"));
  server.service.subscriptions.publish(Subscriptions::Kind::shard_channel, "a", "y");
  CHECK(server.hear().empty());
  CHECK(server.ask("GET a").starts_with("-ERR Can't execute 'get'"));
  CHECK(server.ask("PING") == "*2\r\n" + bulk("pong") + bulk(""));
  CHECK(server.ask("UNSUBSCRIBE b").ends_with(":2\r\n"));
  CHECK(server.ask("PUNSUBSCRIBE") == told("punsubscribe", "a*", 1));
  CHECK(server.ask("UNSUBSCRIBE") == told("unsubscribe", "a", 0));
  CHECK(server.ask("UNSUBSCRIBE") == "*3\r\n" + bulk("unsubscribe") + "$-1\r\n:0\r\n");
  CHECK(server.ask("GET a") == "$-1\r\n");
}

TEST_CASE("PUBLISH counts the subscribers of this node, and tells the others") {
  FakeServer server;
  server.ask("HELLO 3");
  CHECK(server.ask("PUBLISH news x") == ":0\r\n");
  CHECK(server.ask("SUBSCRIBE news").starts_with(">3\r\n"));
  CHECK(server.ask("SSUBSCRIBE news").ends_with(":1\r\n"));
  CHECK(server.ask("PUBLISH news x") ==
        ":1\r\n>3\r\n" + bulk("message") + bulk("news") + bulk("x"));
  CHECK(server.ask("SPUBLISH news y") ==
        ":1\r\n>3\r\n" + bulk("smessage") + bulk("news") + bulk("y"));
  CHECK(server.ask("PUBSUB CHANNELS n*") == "*1\r\n" + bulk("news"));
  CHECK(server.ask("PUBSUB NUMSUB news old") ==
        "*4\r\n" + bulk("news") + ":1\r\n" + bulk("old") + ":0\r\n");
  CHECK(server.ask("PUBSUB NUMPAT") == ":0\r\n");
  CHECK(server.ask("PUBSUB SHARDNUMSUB news") == "*2\r\n" + bulk("news") + ":1\r\n");
  REQUIRE(server.node.published.size() == 3);
  CHECK(server.node.published[2].is_sharded);
  CHECK(server.node.listens.to_publications);
  server.ask("RESET");
  CHECK_FALSE(server.node.listens.to_publications);
}

TEST_CASE("each client gets what is published while it listens, in order, however many wait") {
  using Kind = Subscriptions::Kind;
  Subscriptions subscriptions;
  std::map<node::ClientId, std::string> heard;
  std::size_t least = SIZE_MAX;
  const auto deliver = [&] {
    std::size_t count = 0;
    subscriptions.deliver({.protocol_of = [](node::ClientId) { return Protocol::resp2; },
                           .push =
                               [&](node::ClientId client, core::BytesView message) {
                                 ++count;
                                 // The last line is the text: one letter.
                                 heard[client] += message[message.size() - 3];
                               },
                           .lose = [](node::ClientId) { FAIL("nobody has missed anything"); }});
    least = std::min(least, count);
  };
  const auto publish = [&](const char* channel, const char* text) {
    return subscriptions.publish(Kind::channel, channel, text).value();
  };
  for (std::uint64_t id = 1; id <= 1000; ++id) subscriptions.add({id}, Kind::channel, "all");
  subscriptions.add({5}, Kind::pattern, "a*");
  subscriptions.add({1000}, Kind::channel, "one");
  CHECK(publish("all", "a") == 1001);
  deliver();
  CHECK(heard[{1}] == "a");
  CHECK(heard[{1000}].empty());
  publish("one", "b");
  publish("all", "c");
  subscriptions.remove({1000}, Kind::channel, "one");
  subscriptions.remove_all({999});
  subscriptions.add({999}, Kind::channel, "all");
  subscriptions.add({1}, Kind::pattern, "*");
  while (subscriptions.has_messages()) deliver();
  publish("all", "d");
  while (subscriptions.has_messages()) deliver();
  CHECK(heard[{1}] == "acdd");
  CHECK(heard[{2}] == "acd");
  CHECK(heard[{5}] == "aaccdd");
  CHECK(heard[{999}] == "d");
  CHECK(heard[{1000}] == "acd");
  CHECK(least > 100);
}

TEST_CASE("a large message goes to few clients at once, because each gets a copy") {
  Subscriptions subscriptions;
  for (std::uint64_t id = 1; id <= 50; ++id)
    subscriptions.add({id}, Subscriptions::Kind::channel, "c");
  subscriptions.publish(Subscriptions::Kind::channel, "c", std::string(900'000, 'x'));
  int count = 0;
  const auto deliver = [&] {
    subscriptions.deliver({.protocol_of = [](node::ClientId) { return Protocol::resp2; },
                           .push = [&](node::ClientId, core::BytesView) { ++count; },
                           .lose = [](node::ClientId) { FAIL("nobody has missed anything"); }});
  };
  deliver();
  CHECK(count < 10);
  while (subscriptions.has_messages()) deliver();
  CHECK(count == 50);
}

TEST_CASE("if too many messages wait, publishers wait, and listeners to events are disconnected") {
  FakeServer server;
  auto& subscriptions = server.service.subscriptions;
  server.node.runs_now = true;
  server.node.turn = 0;
  server.ask("HELLO 3");
  server.ask("SUBSCRIBE news __keyevent@0__:del");
  const auto fill = [&](std::size_t bytes) {
    const std::string text(1000, 'x');
    while (subscriptions.waiting_bytes() <= bytes &&
           subscriptions.publish(Subscriptions::Kind::channel, "news", text)) {
    }
  };
  fill(resp::limits::publications_queued_max);
  server.client->receive(FakeServer::encode({"PUBLISH", "news", "x"}));
  CHECK(server.client->take_output().starts_with("-ERR too many messages are queued"));
  const auto delete_key = [&] {
    server.service.key_events.on_changed(
        {{{core::encode_key(std::string(1000, 'k')), How::deleted}}});
    server.hear();
  };
  delete_key();
  CHECK(server.lost == 1);
  delete_key();
  CHECK(server.lost == 1);

  server.ask("PING");
  fill(resp::limits::publications_queued_soft);
  server.client->receive(FakeServer::encode({"PUBLISH", "news", "x"}) +
                         FakeServer::encode({"ECHO", "later"}));
  CHECK(server.client->take_output() == ":1\r\n");
  CHECK(server.hear().ends_with(bulk("later")));
}

TEST_CASE("changes of keys become events for those who ask for them") {
  FakeServer server;
  server.ask("PSUBSCRIBE __keyspace@0__:cfg:*");
  CHECK(server.node.listens.to_changes);
  const auto change = [&](const std::string& key, How how, std::uint64_t expiry_ms = 0) {
    server.service.key_events.on_changed({{{core::encode_key(key), how, expiry_ms}}});
    return server.hear();
  };
  const auto event = [](const std::string& key, const std::string& what) {
    return "*4\r\n" + bulk("pmessage") + bulk("__keyspace@0__:cfg:*") +
           bulk("__keyspace@0__:" + key) + bulk(what);
  };
  CHECK(change("cfg:a", How::written) == event("cfg:a", "set"));
  CHECK(change("cfg:a", How::created) == event("cfg:a", "set"));
  CHECK(change("other", How::written).empty());
  CHECK(change("cfg:a", How::deleted) == event("cfg:a", "del"));
  CHECK(change("cfg:a", How::written, 100) == event("cfg:a", "set") + event("cfg:a", "expire"));
  CHECK(change("cfg:b", How::expiry_set, 200) == event("cfg:b", "expire"));
  CHECK(change("cfg:b", How::expiry_removed) == event("cfg:b", "persist"));
  CHECK(change("cfg:a", How::expired) == event("cfg:a", "expired"));
}

TEST_CASE("what a transaction or script publishes leaves only if it succeeds") {
  FakeServer server;
  server.ask("HELLO 3");
  server.ask("SUBSCRIBE news");
  const auto heard = ">3\r\n" + bulk("message") + bulk("news") + bulk("x");
  server.ask("MULTI");
  CHECK(server.ask("PUBLISH news x") == "+QUEUED\r\n");
  CHECK(server.ask("EXEC") == "*1\r\n:1\r\n" + heard);
  server.ask("WATCH key");
  server.node.put_user("key", "of another client");
  server.ask("MULTI");
  server.ask("PUBLISH news x");
  CHECK(server.ask("EXEC") == "_\r\n");

  const auto run = [&](const std::string& script) {
    return server.say(FakeServer::encode({"EVAL", script, "0"}));
  };
  CHECK(run("return redis.call('publish', 'news', 'x')") == ":1\r\n" + heard);
  CHECK(run("redis.call('publish', 'news', 'x') while true do end").starts_with("-ERR"));
  // The first run lacks a record, and does not count.
  server.node.cold.insert(core::encode_key("cold"));
  run("redis.call('publish', 'news', 'x') return redis.call('get', 'cold')");
  server.node.thaw();
  CHECK(server.hear() == "_\r\n" + heard);
  CHECK(server.node.published.size() == 3);
  CHECK(server.say(FakeServer::encode({"EVAL_RO", "return redis.call('publish', 'a', 'b')", "0"}))
            .starts_with("-ERR Write commands are not allowed from read-only scripts"));
}

TEST_CASE("subscribers to events of keys are disconnected if some events are unknown") {
  FakeServer server;
  server.ask("PSUBSCRIBE __keyspace@0__:cfg:*");
  server.service.key_events.on_changed({.changes = {}, .has_more = true});
  server.hear();
  CHECK(server.lost == 1);
}

TEST_CASE("a slow pattern has one budget for all messages of a turn, and harms no other pattern") {
  using Kind = Subscriptions::Kind;
  Subscriptions subscriptions;
  subscriptions.add({1}, Kind::pattern, "*" + std::string(100, 'a') + "b");
  subscriptions.add({2}, Kind::pattern, "a*");
  const auto channel = std::string(4000, 'a') + "b";
  for (int i = 0; i < 50; ++i) subscriptions.publish(Kind::channel, channel, "");
  CHECK(subscriptions.match_steps() < limits::match_steps_per_turn);
  CHECK(subscriptions.publish(Kind::channel, channel, "") == 1);
  subscriptions.begin_turn();
  CHECK(subscriptions.publish(Kind::channel, channel, "") == 2);
}

TEST_CASE("one client cannot take the room for the patterns of all others") {
  Subscriptions subscriptions;
  const auto pattern = Subscriptions::Kind::pattern;
  int count = 0;
  while (subscriptions.has_capacity({1}, pattern)) {
    subscriptions.add({1}, pattern, "p" + std::to_string(++count));
  }
  CHECK(subscriptions.has_capacity({2}, pattern));
  subscriptions.add({2}, pattern, "first");
  CHECK_FALSE(subscriptions.has_capacity({2}, pattern));
}

TEST_CASE("other subscribers get the events that notify-keyspace-events names") {
  FakeServer server;
  server.ask("HELLO 3");
  server.ask("PSUBSCRIBE *");
  CHECK_FALSE(server.node.listens.to_changes);
  const auto change = [&] {
    server.service.key_events.on_changed({{{core::encode_key("k"), How::deleted}}});
    return server.hear();
  };
  CHECK(change().empty());
  CHECK(server.ask("CONFIG SET notify-keyspace-events Eg") == "+OK\r\n");
  CHECK(server.node.listens.to_changes);
  CHECK(change() ==
        ">4\r\n" + bulk("pmessage") + bulk("*") + bulk("__keyevent@0__:del") + bulk("k"));
  server.ask("CONFIG SET notify-keyspace-events KEA");
  CHECK(server.ask("CONFIG GET notify-keyspace-events").ends_with(bulk("AKE")));
  CHECK(server.ask("CONFIG SET notify-keyspace-events En") == "+OK\r\n");
  server.service.key_events.on_changed({{{core::encode_key("k"), How::created}}});
  CHECK(server.hear() ==
        ">4\r\n" + bulk("pmessage") + bulk("*") + bulk("__keyevent@0__:new") + bulk("k"));
  CHECK(server.ask("CONFIG SET notify-keyspace-events y").starts_with("-ERR "));
  CHECK(server.ask("CONFIG SET notify-keyspace-events Kx notify-keyspace-events y")
            .ends_with("duplicate parameter\r\n"));
  CHECK(server.ask("CONFIG GET notify-keyspace-events").ends_with(bulk("En")));
  CHECK(server.ask("CONFIG SET maxmemory 1").starts_with("-ERR 'maxmemory' cannot be set"));
}

}
}
