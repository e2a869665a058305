# A pump, and two Python functions that look at it:
#
#   tidewire up examples/detect/detect.yaml --for 10s
nodes:
  recorder: {kind: record}
  hot:
    kind: python
    needs: recorder
    params: {file: detect.py, function: too_hot, topics: temperature, args: {limit: 30}}
  loudness:
    kind: python
    needs: recorder
    params: {file: detect.py, function: Loudness, topics: vibration, args: {samples: 100}, output: loudness}
  pump1: {kind: pump, needs: [recorder, hot, loudness]}
