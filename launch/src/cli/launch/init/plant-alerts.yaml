# The alert rules of a plant. Its dashboard shows them.
alerts:
  anomaly:
    anomaly: anomaly
    when: score >= 2
    text: "{point} is unusual in {topic}: {fields}"

  # A limit on a value. It also tells you when a machine stops reporting.
  # For a broker's rows, group by `topic`, unless a pattern names the {point}.
  # too-hot:
  #   query: SELECT point, last(celsius) AS celsius FROM temperature WHERE time > now() - interval '5 minutes' GROUP BY point
  #   when: celsius > 90
  #   text: "{point} is at {celsius:.1} °C"

# To be notified, add a receiver: email, slack, teams, webhook or alertmanager.
# send:
#   slack: ${env:SLACK_WEBHOOK}
