// Publishes 30 temperatures of the pizza oven, which gets too hot. It uses Cyclone DDS, and no code of Tidewire.

#include <dds/dds.h>

#include <cstdlib>
#include <iostream>
#include <string>

#include "oven.h"

// Cyclone DDS reports an error as a negative result.
static dds_return_t check(dds_return_t result) {
  if (result < 0) {
    std::cerr << "Cyclone DDS: " << dds_strretcode(result) << '\n';
    std::exit(EXIT_FAILURE);
  }
  return result;
}

// A sample that is written before a reader is known reaches nobody.
static void wait_for_reader(dds_entity_t writer) {
  dds_time_t deadline = dds_time() + DDS_SECS(30);
  while (check(dds_get_matched_subscriptions(writer, nullptr, 0)) == 0) {
    if (dds_time() > deadline) {
      std::cerr << "no reader within 30 s: is the recorder running, and in this domain?\n";
      std::exit(EXIT_FAILURE);
    }
    dds_sleepfor(DDS_MSECS(20));
  }
}

int main() {
  auto bus = check(dds_create_participant(DDS_DOMAIN_DEFAULT, nullptr, nullptr));
  auto topic = check(dds_create_topic(bus, &bakery_Oven_desc, "ovens", nullptr, nullptr));

  // By default a writer keeps only its newest sample, so it could not resend an older one.
  dds_qos_t *qos = dds_create_qos();
  dds_qset_history(qos, DDS_HISTORY_KEEP_ALL, 0);
  auto writer = check(dds_create_writer(bus, topic, qos, nullptr));
  dds_delete_qos(qos);

  wait_for_reader(writer);
  std::string name = "pizza";
  for (int step = 1; step <= 30; ++step) {
    bakery_Oven oven{name.data(), 290.0 + step};
    check(dds_write(writer, &oven));
    dds_sleepfor(DDS_MSECS(100));
  }
  check(dds_wait_for_acks(writer, DDS_SECS(30)));
  check(dds_delete(bus));
}
