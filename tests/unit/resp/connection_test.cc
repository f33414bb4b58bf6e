#include "resp/connection.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "resp/limits.h"
#include "resp/protocol/texts.h"
#include "unit/resp/fake_node.h"

namespace starling::resp::connection_test {
namespace {

using testing::bulk;
using testing::FakeServer;

RespSettings with_password() {
  RespSettings settings;
  settings.users = Users{"secret"};
  return settings;
}

TEST_CASE("a pipeline is answered in order, however its bytes are split") {
  const auto pipeline = FakeServer::encode({"SET", "a", "1"}) + FakeServer::encode({"PING"}) +
                        FakeServer::encode({"GET", "a"}) + FakeServer::encode({"nonsense"}) +
                        FakeServer::encode({"DEL", "a", "b"}) + FakeServer::encode({"GET", "a"});
  const std::string expected =
      "+OK\r\n+PONG\r\n$1\r\n1\r\n"
      "-ERR unknown command 'nonsense', with args beginning with: \r\n:1\r\n$-1\r\n";
  for (std::size_t cut = 0; cut <= pipeline.size(); ++cut) {
    CAPTURE(cut);
    FakeServer server;
    auto heard = server.say(pipeline.substr(0, cut));
    heard += server.say(pipeline.substr(cut));
    CHECK(heard == expected);
  }
}

TEST_CASE("all commands of one read have run before the first is answered") {
  FakeServer server;
  std::string pipeline;
  for (int i = 0; i < 100; ++i) pipeline += FakeServer::encode({"SET", "k", std::to_string(i)});
  server.node.runs_now = true;
  server.client->receive(pipeline);
  CHECK(server.node.writes == 100);
  CHECK(server.client->take_output().empty());
}

TEST_CASE("the node knows the keys of a pipeline before their commands run") {
  FakeServer server;
  server.node.runs_now = true;
  std::string pipeline = FakeServer::encode({"PING"});
  for (const auto* key : {"a", "b", "c", "d"}) pipeline += FakeServer::encode({"SET", key, "1"});
  server.say(pipeline);
  CHECK(server.node.expected == std::vector{core::encode_key("a"), core::encode_key("b"),
                                            core::encode_key("c"), core::encode_key("d")});
}

TEST_CASE("a read without a call to the node is answered in order, too") {
  FakeServer server;
  server.node.reads_immediately = true;
  server.node.put_user("cold", "value");
  server.node.cold.insert(core::encode_key("cold"));
  const auto pipeline = FakeServer::encode({"SET", "a", "1"}) + FakeServer::encode({"GET", "a"}) +
                        FakeServer::encode({"MGET", "a", "b"}) +
                        FakeServer::encode({"GET", "cold"});
  CHECK(server.say(pipeline) == "+OK\r\n" + bulk("1") + "*2\r\n" + bulk("1") + "$-1\r\n");
  CHECK(server.node.calls == 2);  // The write, and the key that is not in memory.
  server.node.thaw();
  CHECK(server.hear() == bulk("value"));
}

TEST_CASE("memory for an answer is reserved before its values are read, and given back") {
  FakeServer server;
  auto& service = server.service;
  const auto budget = service.settings.buffer_bytes_max;
  const Connection other{service, Via::tcp, "other", "here"};
  server.node.put_user("cold", "value");
  server.node.cold.insert(core::encode_key("cold"));
  server.ask("GET cold");

  REQUIRE(service.await_answer(server.client->session().id, budget / 2));
  CHECK(service.buffered_bytes >= budget / 2);
  CHECK_FALSE(service.await_answer(other.session().id, budget / 2));
  CHECK(service.awaited_bytes > budget / 2);  // The node asks again when there is this much.
  CHECK(service.await_answer(other.session().id, budget / 4));
  CHECK(service.has_memory(budget / 8));  // For small commands.

  server.node.thaw();
  CHECK(server.hear() == bulk("value"));
  CHECK(server.client->session().held_bytes < budget / 8);
}

TEST_CASE("smaller answers wait behind a large one, unless that cannot fit even without them") {
  FakeServer server;
  auto& service = server.service;
  const auto budget = service.settings.buffer_bytes_max;
  Connection first{service, Via::tcp, "first", "here"};
  const Connection large{service, Via::tcp, "large", "here"};
  const Connection later{service, Via::tcp, "later", "here"};
  REQUIRE(service.await_answer(first.session().id, budget / 4));
  CHECK_FALSE(service.await_answer(large.session().id, budget / 4 * 3));
  CHECK_FALSE(service.await_answer(later.session().id, budget / 4));

  SUBCASE("the first answer is delivered") {
    first.update_account();
    CHECK_FALSE(service.await_answer(later.session().id, budget / 4));
    CHECK(service.await_answer(large.session().id, budget / 4 * 3));
  }
  SUBCASE("an idle client holds too much") {
    service.buffered_bytes += budget / 4;
    CHECK(service.await_answer(later.session().id, budget / 4));
  }
  SUBCASE("scans wait as well, but small reads do not") {
    server.node.put_user("small", "v");
    CHECK(server.ask("GET small") == bulk("v"));
    CHECK(server.ask("SCAN 0") == "");
  }
}

TEST_CASE("a scan begins when there is memory for what it may gather") {
  FakeServer server;
  auto& service = server.service;
  server.node.put_user("k", "v");
  const auto of_others = service.settings.buffer_bytes_max / 8 * 7;
  service.buffered_bytes += of_others;
  CHECK(server.ask("SCAN 0") == "");
  CHECK(server.client->is_held_up());
  CHECK_FALSE(server.client->will_free_memory());

  service.buffered_bytes -= of_others;
  CHECK_FALSE(server.client->is_held_up());
  REQUIRE(server.client->can_resume());
  server.client->resume();
  CHECK(server.hear() == "*2\r\n" + bulk("0") + "*1\r\n" + bulk("k"));
}

TEST_CASE("a command that waits for its records delays later commands, but not earlier replies") {
  FakeServer server;
  server.node.put_user("cold", "value");
  server.node.cold.insert(core::encode_key("cold"));
  const auto heard =
      server.say(FakeServer::encode({"PING"}) + FakeServer::encode({"GET", "cold"}) +
                 FakeServer::encode({"SET", "later", "x"}) + FakeServer::encode({"PING"}));
  CHECK(heard == "+PONG\r\n");
  CHECK_FALSE(server.node.value_of("later").has_value());
  CHECK_FALSE(server.client->wants_input());

  server.node.thaw();
  CHECK(server.hear() == bulk("value") + "+OK\r\n+PONG\r\n");
  CHECK(server.client->wants_input());
}

TEST_CASE("commands of a client that does not read its replies are not executed") {
  FakeServer server;
  server.node.put_user("big", std::string(100'000, 'x'));
  std::string pipeline;
  for (int i = 0; i < 20; ++i) pipeline += FakeServer::encode({"GET", "big"});
  server.node.runs_now = true;
  server.client->receive(pipeline);
  CHECK(server.node.runs == 3);  // 300,000 bytes exceed the soft limit.
  server.service.due(node::Ack::fast) = 1;
  CHECK_FALSE(server.client->wants_input());
  CHECK(server.hear().size() == 20 * bulk(std::string(100'000, 'x')).size());
}

TEST_CASE("output counts until the socket has sent it") {
  FakeServer server;
  server.client->set_undelivered(resp::limits::output_soft_bytes);
  CHECK(server.say(FakeServer::encode({"PING"})).empty());
  server.client->set_undelivered(0);
  CHECK(server.hear() == "+PONG\r\n");
}

TEST_CASE("inline commands run on TCP, up to the first line that is no command") {
  FakeServer server;
  CHECK(server.say("PING\r\n") == "+PONG\r\n");
  CHECK(server.say("pi").empty());
  CHECK(server.say("ng\n") == "+PONG\r\n");
  CHECK(server.say("GET k\r\n") == "$-1\r\n");
  CHECK(server.say("PINGS\r\nSET k v\r\n")
            .ends_with("closing the connection because of an invalid inline command\r\n"));
  CHECK(server.node.writes == 0);
  CHECK(server.client->is_finished());
}

TEST_CASE("an HTTP request executes nothing and ends the connection") {
  FakeServer server;
  const auto heard = server.say(
      "POST / HTTP/1.1\r\nX: y\r\n*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\nHost: localhost\r\n");
  CHECK(heard == "-ERR Protocol error: this port speaks the Redis protocol, not HTTP\r\n");
  CHECK(server.client->is_finished());
  CHECK(server.node.calls == 0);
  CHECK(server.service.clients.commands == 0);
  CHECK(server.service.clients.rejected["protocol"] == 1);
}

TEST_CASE("the unix socket accepts inline commands and needs no password") {
  FakeServer server{with_password(), Via::unix_socket};
  CHECK(server.say("SET k \"a b\"\r\nget k\n") == "+OK\r\n" + bulk("a b"));
}

TEST_CASE("redis-cli --pipe ends with an empty line and an echo") {
  FakeServer server;
  CHECK(server.say(FakeServer::encode({"SET", "k", "v"}) + "\r\n" +
                   FakeServer::encode({"ECHO", "end"})) == "+OK\r\n" + bulk("end"));
}

TEST_CASE("unknown commands, subcommands and wrong arities are refused with the errors of Redis") {
  FakeServer server;
  CHECK(server.ask("FOO a b") ==
        "-ERR unknown command 'FOO', with args beginning with: 'a' 'b' \r\n");
  CHECK(server.ask_words({"FOO", std::string(200, 'x'), "b"}) ==
        "-ERR unknown command 'FOO', with args beginning with: '" + std::string(128, 'x') +
            "' \r\n");
  CHECK(server.ask("CLIENT X") == "-ERR unknown subcommand 'X'. Try CLIENT HELP.\r\n");
  CHECK(server.ask("client|id") ==
        "-ERR unknown command 'client|id', with args beginning with: \r\n");
  CHECK(server.ask("GET") == "-ERR wrong number of arguments for 'get' command\r\n");
  CHECK(server.ask("GET a b") == "-ERR wrong number of arguments for 'get' command\r\n");
  CHECK(server.ask("CLIENT") == "-ERR wrong number of arguments for 'client' command\r\n");
  CHECK(server.ask("client setname") ==
        "-ERR wrong number of arguments for 'client|setname' command\r\n");
  CHECK(server.ask_words({"a\r\nb"}) ==
        "-ERR unknown command 'a  b', with args beginning with: \r\n");
}

TEST_CASE("commands that could lose data or have no merge rule are refused with a reason") {
  FakeServer server;
  CHECK(server.ask("BZPOPMIN k 1").contains("jobs would run twice"));
  CHECK(server.ask("PFADD k v") ==
        "-ERR 'pfadd' is not supported: Starling does not have this data type; see STARLING HELP "
        "types\r\n");
  CHECK(server.ask("READONLY") == "-ERR This instance has cluster support disabled\r\n");
  CHECK(server.ask("STARLING HELP counters").starts_with("*4\r\n+"));
  CHECK(server.ask("FUNCTION FLUSH") == "+OK\r\n");
  CHECK(server.ask("FCALL f 0").contains("functions cannot be stored"));
}

TEST_CASE("too large keys and values are refused, and the connection stays open") {
  RespSettings settings;
  settings.value_bytes_max = 10'000;
  FakeServer server{settings};
  const auto too_large = "-" + texts::value_too_large(10'000) + "\r\n";
  CHECK(server.ask_words({"SET", "k", std::string(10'000, 'v')}) == "+OK\r\n");
  CHECK(server.ask_words({"SET", "k", std::string(10'001, 'v')}) == too_large);
  CHECK(server.ask_words({"GET", std::string(4096, 'k')}) == "$-1\r\n");
  CHECK(server.ask_words({"GET", std::string(4097, 'k')}) ==
        "-" + std::string{texts::key_too_large} + "\r\n");
  CHECK(server.ask("APPEND k x") == too_large);
  CHECK(server.ask("SETRANGE k 10000 x") == too_large);
}

TEST_CASE("commands for which there is another way name it") {
  FakeServer server;
  CHECK(server.ask("BGSAVE").contains("use STARLING BACKUP DIRECTORY"));
  CHECK(server.ask("REPLICAOF a 1").contains("STARLING INVITE to a member, then STARLING JOIN"));
  CHECK(server.ask("SHUTDOWN").contains("systemctl stop starlingd"));
  CHECK(server.ask("FOO") == "-ERR unknown command 'FOO', with args beginning with: \r\n");
}

TEST_CASE("a refusal of the node is an error with its reason") {
  FakeServer server;
  const auto refused = [&server](node::Refusal why) {
    server.node.refuses = why;
    return server.ask("SET k v");
  };
  using enum node::Refusal;
  for (const auto why : {loading, first_sync, no_roster, new_id})
    CHECK(refused(why) == "-LOADING Redis is loading the dataset in memory\r\n");
  CHECK(refused(node::Refusal::not_running) == "-ERR starling is stopping\r\n");
  server.node.refuses.reset();
  CHECK(server.ask("SET k v") == "+OK\r\n");
}

TEST_CASE("CLIENT REPLY silences one command or all") {
  FakeServer server;
  CHECK(server.ask("CLIENT REPLY SKIP").empty());
  CHECK(server.ask("SET a 1").empty());
  CHECK(server.ask("GET a") == "$1\r\n1\r\n");
  CHECK(server.ask("CLIENT REPLY OFF").empty());
  CHECK(server.ask("CLIENT REPLY SKIP").empty());
  CHECK(server.ask("PING").empty());
  CHECK(server.ask("GET a").empty());
  CHECK(server.ask("CLIENT REPLY ON") == "+OK\r\n");
  CHECK(server.ask("PING") == "+PONG\r\n");
}

TEST_CASE("answers of writes that ran at once leave in order, when their turn is safe") {
  FakeServer server;
  server.node.runs_now = true;
  const auto commands = FakeServer::encode({"SET", "a", "1"}) + FakeServer::encode({"PING"}) +
                        FakeServer::encode({"STARLING", "ACK", "durable"}) +
                        FakeServer::encode({"GETSET", "a", "2"}) + FakeServer::encode({"PING"});
  CHECK(server.say(commands).empty());
  CHECK(server.client->awaits_safety());
  CHECK(server.client->has_calls_out());
  CHECK(server.node.value_of("a") == "2");
  CHECK(server.node.calls == 0);
  server.service.due(node::Ack::fast) = 1;
  CHECK(server.hear() == "+OK\r\n+PONG\r\n+OK\r\n");
  CHECK(server.client->awaits_safety());
  server.service.due(node::Ack::durable) = 1;
  CHECK(server.hear() == "$1\r\n1\r\n+PONG\r\n");
  CHECK_FALSE(server.client->has_calls_out());
}

TEST_CASE("a pipeline goes on when a write that had to wait has run; its answer leaves when safe") {
  FakeServer server;
  server.node.runs_now = true;
  server.node.cold.insert(core::encode_key("a"));
  server.ask("STARLING ACK durable");
  CHECK(server.say(FakeServer::encode({"SET", "a", "1"}) + FakeServer::encode({"SET", "b", "2"}))
            .empty());
  CHECK_FALSE(server.node.value_of("b"));
  server.node.thaw();
  auto& reply = server.node.answers.at(0).second;
  reply = node::Ran{std::get<node::Answer>(reply), 1};
  server.service.due(node::Ack::fast) = 1;
  CHECK(server.hear().empty());
  CHECK(server.node.value_of("b") == "2");
  server.service.due(node::Ack::durable) = 1;
  CHECK(server.hear() == "+OK\r\n+OK\r\n");
}

TEST_CASE("a transaction that raises the acknowledgement waits for the new level") {
  FakeServer server;
  server.node.runs_now = true;
  server.service.due(node::Ack::fast) = 1;
  server.ask("MULTI");
  server.ask("STARLING ACK durable");
  server.ask("SET k v");
  CHECK(server.ask("EXEC").empty());
  server.service.due(node::Ack::durable) = 1;
  CHECK(server.hear() == "*2\r\n+OK\r\n+OK\r\n");
}

TEST_CASE("CLIENT REPLY SKIP also counts a command that is too large") {
  RespSettings settings;
  settings.value_bytes_max = 100;
  FakeServer server{settings};
  server.node.runs_now = true;
  server.service.due(node::Ack::fast) = 1;
  CHECK(server.ask("CLIENT REPLY SKIP").empty());
  CHECK(server.ask_words({"SET", "k", std::string(300, 'x')}).empty());
  CHECK(server.ask_words({"SET", "k", std::string(300, 'x')}).starts_with("-ERR string exceeds"));
}

TEST_CASE("a command whose records are on disk holds up later ones, not the answers before it") {
  FakeServer server;
  server.node.runs_now = true;
  server.service.due(node::Ack::fast) = 1;
  server.node.cold.insert(core::encode_key("cold"));
  CHECK(server.say(FakeServer::encode({"SET", "a", "1"}) +
                   FakeServer::encode({"SET", "cold", "2"}) +
                   FakeServer::encode({"SET", "a", "3"})) == "+OK\r\n");
  CHECK(server.node.value_of("a") == "1");
  server.node.thaw();
  CHECK(server.hear() == "+OK\r\n+OK\r\n");
  CHECK(server.node.value_of("a") == "3");
}

TEST_CASE("a command whose records are on disk names the keys of the next ones") {
  FakeServer server;
  server.node.runs_now = true;
  for (const auto* key : {"a", "b", "c"}) server.node.cold.insert(core::encode_key(key));
  server.say(FakeServer::encode({"SET", "a", "1"}) + FakeServer::encode({"MGET", "b", "c"}) +
             FakeServer::encode({"SELECT", "1"}) + FakeServer::encode({"SET", "d", "1"}));
  CHECK(server.node.keys_ahead ==
        std::vector<core::Bytes>{core::encode_key("b"), core::encode_key("c")});
}

TEST_CASE("QUIT is answered after earlier commands, and later ones do not run") {
  FakeServer server;
  CHECK(server.say(FakeServer::encode({"SET", "a", "1"}) + FakeServer::encode({"QUIT"}) +
                   FakeServer::encode({"SET", "a", std::string(5000, 'x')})) == "+OK\r\n+OK\r\n");
  CHECK(server.client->is_finished());
  CHECK(server.node.value_of("a") == "1");
  CHECK(server.service.buffered_bytes < 1000);
}

TEST_CASE("a command with many keys is refused if others use the memory, but only a large one") {
  FakeServer server;
  server.service.buffered_bytes += server.service.settings.buffer_bytes_max;
  const auto mget = [](std::size_t key_bytes) {
    std::vector<std::string> words{"MGET"};
    for (char name = 'a'; name <= 'j'; ++name) words.emplace_back(key_bytes, name);
    return FakeServer::encode(words);
  };
  CHECK(server.say(mget(1)).starts_with("*10\r\n"));
  CHECK(server.say(mget(2000)).starts_with("-OOM"));
  CHECK(server.say(FakeServer::encode({"MULTI"}) + mget(2000)).starts_with("+OK\r\n-OOM"));
}

TEST_CASE("a reply that repeats its arguments is an error if it exceeds the limit") {
  RespSettings settings;
  settings.buffer_bytes_max = 1024 * 1024;
  settings.value_bytes_max = 100'000;
  FakeServer server{settings};
  std::vector<std::string> words{"COMMAND", "GETKEYS", "MGET"};
  words.resize(100, std::string(15, 'k'));
  CHECK(server.ask_words(words).starts_with("*97\r\n"));
  words.resize(16'500, std::string(15, 'k'));
  CHECK(server.ask_words(words).starts_with("-ERR the reply exceeds"));
}

TEST_CASE("each large argument of a command gets its memory before it is read") {
  FakeServer server;
  server.client->receive("*3\r\n$4\r\nMGET\r\n$100000\r\n" + std::string(60'000, 'x'));
  server.client->receive(std::string(40'000, 'x') + "\r\n$200000\r\nx");
  CHECK(server.service.buffered_bytes >= 300'000);
}

TEST_CASE("buffers count against the budget until the client disconnects") {
  FakeServer server;
  server.client->receive("*2\r\n$3\r\nSET\r\n$500000\r\n" + std::string(60'000, 'x'));
  CHECK(server.service.buffered_bytes >= 500'000);
  CHECK(server.service.buffered_bytes < 600'000);
  server.client.reset();
  CHECK(server.service.buffered_bytes == 0);
}

}
}
