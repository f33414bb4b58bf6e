#pragma once
// The pages of the admin port.
//
//   /          the live view, for browsers     /metrics          Prometheus text
//   /livez     200, or 503: must be restarted  /api/v1/status    JSON, as STARLING STATUS
//   /readyz    200, or 503 and the reason      /api/v1/members   JSON, as STARLING MEMBERS
//   /healthz   JSON: each check                /api/v1/monitor   JSON, as STARLING MONITOR
//                                              /api/v1/history   JSON, as STARLING HISTORY

#include <functional>
#include <string>

#include "http/http_server.h"
#include "reports/measurements.h"

namespace starling::http {

struct AdminSources {
  std::function<reports::Measurements()> measure;
  std::function<std::string()> metrics;  // The whole page; the next two: JSON.
  std::function<std::string()> monitor;
  std::function<std::string()> history;
  std::function<bool()> is_alive;  // The store has answered recently.
  std::function<bool()> is_draining;
};

HttpPages admin_pages(AdminSources sources);

}
