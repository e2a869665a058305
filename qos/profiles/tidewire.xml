<?xml version="1.0" encoding="UTF-8"?>
<!-- The profiles Tidewire ships. Use one by name (`qos: Sensor`), or inherit:
     <qos_profile name="Mine" base_name="tidewire::Telemetry">. -->
<dds xmlns="http://www.omg.org/spec/DDS-XML">
  <qos_library name="tidewire">

    <!-- Fast readings where the newest counts and a lost one is replaced by the next. -->
    <qos_profile name="Sensor">
      <datawriter_qos>
        <reliability><kind>BEST_EFFORT_RELIABILITY_QOS</kind></reliability>
        <history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>5</depth></history>
      </datawriter_qos>
      <datareader_qos>
        <reliability><kind>BEST_EFFORT_RELIABILITY_QOS</kind></reliability>
        <history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>5</depth></history>
      </datareader_qos>
    </qos_profile>

    <!-- Every sample arrives, in order; a writer waits up to a second for slow readers. -->
    <qos_profile name="Reliable">
      <datawriter_qos>
        <reliability>
          <kind>RELIABLE_RELIABILITY_QOS</kind>
          <max_blocking_time><sec>1</sec><nanosec>0</nanosec></max_blocking_time>
        </reliability>
        <history><kind>KEEP_ALL_HISTORY_QOS</kind></history>
        <resource_limits><max_samples>4096</max_samples></resource_limits>
      </datawriter_qos>
      <datareader_qos>
        <reliability><kind>RELIABLE_RELIABILITY_QOS</kind></reliability>
        <history><kind>KEEP_ALL_HISTORY_QOS</kind></history>
        <resource_limits><max_samples>4096</max_samples></resource_limits>
      </datareader_qos>
    </qos_profile>

    <!-- Measurements that are recorded and analysed: Reliable, ordered by when they were taken. -->
    <qos_profile name="Telemetry" base_name="Reliable">
      <datawriter_qos>
        <destination_order><kind>BY_SOURCE_TIMESTAMP_DESTINATIONORDER_QOS</kind></destination_order>
      </datawriter_qos>
    </qos_profile>

    <!-- Rare and important: alarms, anomalies, faults. Late joiners get the last 64 of each instance. -->
    <qos_profile name="Event">
      <datawriter_qos>
        <reliability>
          <kind>RELIABLE_RELIABILITY_QOS</kind>
          <max_blocking_time><sec>1</sec><nanosec>0</nanosec></max_blocking_time>
        </reliability>
        <durability><kind>TRANSIENT_LOCAL_DURABILITY_QOS</kind></durability>
        <history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>64</depth></history>
      </datawriter_qos>
      <datareader_qos>
        <reliability><kind>RELIABLE_RELIABILITY_QOS</kind></reliability>
        <durability><kind>TRANSIENT_LOCAL_DURABILITY_QOS</kind></durability>
        <history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>64</depth></history>
      </datareader_qos>
    </qos_profile>

    <!-- State that holds until it changes: settings, health. Late joiners get the last of each instance. -->
    <qos_profile name="State" base_name="Event">
      <datawriter_qos>
        <history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>1</depth></history>
      </datawriter_qos>
      <datareader_qos>
        <history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>1</depth></history>
      </datareader_qos>
    </qos_profile>

    <!-- Commands to a machine: each arrives, or the writer learns within half a second that it cannot. -->
    <qos_profile name="Command">
      <datawriter_qos>
        <reliability>
          <kind>RELIABLE_RELIABILITY_QOS</kind>
          <max_blocking_time><sec>0</sec><nanosec>500000000</nanosec></max_blocking_time>
        </reliability>
        <history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>16</depth></history>
        <transport_priority><value>10</value></transport_priority>
      </datawriter_qos>
      <datareader_qos>
        <reliability><kind>RELIABLE_RELIABILITY_QOS</kind></reliability>
        <history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>16</depth></history>
      </datareader_qos>
    </qos_profile>

    <!-- Large samples: images, point clouds, files. Few are kept, and a writer waits longer. -->
    <qos_profile name="Bulk">
      <datawriter_qos>
        <reliability>
          <kind>RELIABLE_RELIABILITY_QOS</kind>
          <max_blocking_time><sec>5</sec><nanosec>0</nanosec></max_blocking_time>
        </reliability>
        <history><kind>KEEP_ALL_HISTORY_QOS</kind></history>
        <resource_limits><max_samples>32</max_samples></resource_limits>
      </datawriter_qos>
      <datareader_qos>
        <reliability><kind>RELIABLE_RELIABILITY_QOS</kind></reliability>
        <history><kind>KEEP_ALL_HISTORY_QOS</kind></history>
        <resource_limits><max_samples>32</max_samples></resource_limits>
      </datareader_qos>
    </qos_profile>

  </qos_library>
</dds>
