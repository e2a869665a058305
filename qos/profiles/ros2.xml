<?xml version="1.0" encoding="UTF-8"?>
<!-- The profiles of ROS 2 (rmw/qos_profiles.h), to match what its nodes offer and request. -->
<dds xmlns="http://www.omg.org/spec/DDS-XML">
  <qos_library name="ros2">

    <!-- rmw_qos_profile_default -->
    <qos_profile name="Default">
      <datawriter_qos>
        <reliability><kind>RELIABLE_RELIABILITY_QOS</kind></reliability>
        <history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>10</depth></history>
      </datawriter_qos>
      <datareader_qos>
        <reliability><kind>RELIABLE_RELIABILITY_QOS</kind></reliability>
        <history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>10</depth></history>
      </datareader_qos>
    </qos_profile>

    <!-- rmw_qos_profile_services_default -->
    <qos_profile name="ServicesDefault" base_name="Default"/>

    <!-- rmw_qos_profile_sensor_data -->
    <qos_profile name="SensorData">
      <datawriter_qos>
        <reliability><kind>BEST_EFFORT_RELIABILITY_QOS</kind></reliability>
        <history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>5</depth></history>
      </datawriter_qos>
      <datareader_qos>
        <reliability><kind>BEST_EFFORT_RELIABILITY_QOS</kind></reliability>
        <history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>5</depth></history>
      </datareader_qos>
    </qos_profile>

    <!-- rmw_qos_profile_parameters -->
    <qos_profile name="Parameters" base_name="Default">
      <datawriter_qos>
        <history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>1000</depth></history>
      </datawriter_qos>
      <datareader_qos>
        <history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>1000</depth></history>
      </datareader_qos>
    </qos_profile>

    <!-- rmw_qos_profile_parameter_events -->
    <qos_profile name="ParameterEvents" base_name="Parameters"/>

    <!-- rcl_qos_profile_rosout_default, but for its lifespan of 10 s: it applies only to the writer and
         takes no part in matching. -->
    <qos_profile name="Rosout" base_name="Parameters">
      <datawriter_qos>
        <durability><kind>TRANSIENT_LOCAL_DURABILITY_QOS</kind></durability>
      </datawriter_qos>
      <datareader_qos>
        <durability><kind>TRANSIENT_LOCAL_DURABILITY_QOS</kind></durability>
      </datareader_qos>
    </qos_profile>

    <!-- What latched topics such as /tf_static and /robot_description use. -->
    <qos_profile name="Latched" base_name="Default">
      <datawriter_qos>
        <durability><kind>TRANSIENT_LOCAL_DURABILITY_QOS</kind></durability>
        <history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>1</depth></history>
      </datawriter_qos>
      <datareader_qos>
        <durability><kind>TRANSIENT_LOCAL_DURABILITY_QOS</kind></durability>
        <history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>1</depth></history>
      </datareader_qos>
    </qos_profile>

  </qos_library>
</dds>
