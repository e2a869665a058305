<?xml version="1.0"?>
<package format="3">
  <name>test_msgs</name>
  <version>0.0.0</version>
  <description>Another version of one message of test_msgs, as a robot has it after an update.</description>
  <maintainer email="noreply@tidewire.invalid">The Tidewire developers</maintainer>
  <license>MIT OR Apache-2.0</license>
  <member_of_group>rosidl_interface_packages</member_of_group>
</package>
