# The alert rules of a fleet's office. Its dashboard shows them; to be notified, add `send:` as in
# the guide "Send alerts".
alerts:
  robot-away:
    query: SELECT point, last(silent_seconds) / 60 AS minutes FROM fleet_status WHERE time > now() - interval '1 minute' GROUP BY point
    when: minutes > 10
    text: "{point} has not been heard for {minutes:.0} minutes"
  robot-disk-full:
    query: SELECT point, last(free_bytes) / 1e6 AS megabytes FROM fleet_status WHERE time > now() - interval '1 minute' GROUP BY point
    when: megabytes < 500
    text: "{point} has only {megabytes:.0} MB free"
  robot-name-in-use:
    query: SELECT point, min(twins) AS twins FROM fleet_status WHERE time > now() - interval '1 minute' GROUP BY point
    when: twins > 0
    text: "a second robot calls itself {point}, and is refused"
