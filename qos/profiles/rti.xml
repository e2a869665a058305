<?xml version="1.0" encoding="UTF-8"?>
<!-- What RTI's built-in profiles say of RELIABILITY, HISTORY and DURABILITY, for files that inherit from them. A name
     that is not here falls back to its prefix: Generic.StrictReliable.LargeData for Generic.StrictReliable. -->
<dds xmlns="http://www.omg.org/spec/DDS-XML">
  <qos_library name="BuiltinQosSnippetLib">
    <qos_profile name="QosPolicy.Reliability.Reliable">
      <datawriter_qos><reliability><kind>RELIABLE_RELIABILITY_QOS</kind></reliability></datawriter_qos>
      <datareader_qos><reliability><kind>RELIABLE_RELIABILITY_QOS</kind></reliability></datareader_qos>
    </qos_profile>
    <qos_profile name="QosPolicy.Reliability.BestEffort">
      <datawriter_qos><reliability><kind>BEST_EFFORT_RELIABILITY_QOS</kind></reliability></datawriter_qos>
      <datareader_qos><reliability><kind>BEST_EFFORT_RELIABILITY_QOS</kind></reliability></datareader_qos>
    </qos_profile>
    <qos_profile name="QosPolicy.History.KeepAll">
      <datawriter_qos><history><kind>KEEP_ALL_HISTORY_QOS</kind></history></datawriter_qos>
      <datareader_qos><history><kind>KEEP_ALL_HISTORY_QOS</kind></history></datareader_qos>
    </qos_profile>
    <qos_profile name="QosPolicy.History.KeepLast_1">
      <datawriter_qos><history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>1</depth></history></datawriter_qos>
      <datareader_qos><history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>1</depth></history></datareader_qos>
    </qos_profile>
    <qos_profile name="QosPolicy.Durability.TransientLocal">
      <datawriter_qos><durability><kind>TRANSIENT_LOCAL_DURABILITY_QOS</kind></durability></datawriter_qos>
      <datareader_qos><durability><kind>TRANSIENT_LOCAL_DURABILITY_QOS</kind></durability></datareader_qos>
    </qos_profile>
    <qos_profile name="QosPolicy.Durability.Transient">
      <datawriter_qos><durability><kind>TRANSIENT_DURABILITY_QOS</kind></durability></datawriter_qos>
      <datareader_qos><durability><kind>TRANSIENT_DURABILITY_QOS</kind></durability></datareader_qos>
    </qos_profile>
    <qos_profile name="QosPolicy.Durability.Persistent">
      <datawriter_qos><durability><kind>PERSISTENT_DURABILITY_QOS</kind></durability></datawriter_qos>
      <datareader_qos><durability><kind>PERSISTENT_DURABILITY_QOS</kind></durability></datareader_qos>
    </qos_profile>
  </qos_library>

  <qos_library name="BuiltinQosLib">
    <qos_profile name="Generic.StrictReliable">
      <base_name>
        <element>BuiltinQosSnippetLib::QosPolicy.Reliability.Reliable</element>
        <element>BuiltinQosSnippetLib::QosPolicy.History.KeepAll</element>
      </base_name>
    </qos_profile>
    <qos_profile name="Generic.KeepLastReliable">
      <base_name>
        <element>BuiltinQosSnippetLib::QosPolicy.Reliability.Reliable</element>
        <element>BuiltinQosSnippetLib::QosPolicy.History.KeepLast_1</element>
      </base_name>
    </qos_profile>
    <qos_profile name="Generic.KeepLastReliable.TransientLocal" base_name="Generic.KeepLastReliable">
      <base_name><element>BuiltinQosSnippetLib::QosPolicy.Durability.TransientLocal</element></base_name>
    </qos_profile>
    <qos_profile name="Generic.KeepLastReliable.Transient" base_name="Generic.KeepLastReliable">
      <base_name><element>BuiltinQosSnippetLib::QosPolicy.Durability.Transient</element></base_name>
    </qos_profile>
    <qos_profile name="Generic.KeepLastReliable.Persistent" base_name="Generic.KeepLastReliable">
      <base_name><element>BuiltinQosSnippetLib::QosPolicy.Durability.Persistent</element></base_name>
    </qos_profile>
    <qos_profile name="Generic.BestEffort" base_name="BuiltinQosSnippetLib::QosPolicy.Reliability.BestEffort"/>

    <qos_profile name="Pattern.PeriodicData" base_name="Generic.BestEffort"/>
    <qos_profile name="Pattern.Streaming" base_name="Generic.BestEffort"/>
    <qos_profile name="Pattern.ReliableStreaming" base_name="BuiltinQosSnippetLib::QosPolicy.Reliability.Reliable"/>
    <qos_profile name="Pattern.Event" base_name="Generic.StrictReliable"/>
    <qos_profile name="Pattern.AlarmEvent" base_name="Pattern.Event"/>
    <qos_profile name="Pattern.Status" base_name="Generic.KeepLastReliable.TransientLocal"/>
    <qos_profile name="Pattern.AlarmStatus" base_name="Pattern.Status"/>
    <qos_profile name="Pattern.LastValueCache" base_name="Pattern.Status"/>
    <qos_profile name="Pattern.RPC" base_name="Generic.StrictReliable"/>
  </qos_library>
</dds>
