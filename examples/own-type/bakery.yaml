version: 1
domain: 17
args: {python: true, rust: true, cpp: true}
nodes:
  recorder: {kind: record, params: {types: [oven.idl]}}
  bread: {run: python3 oven.py, needs: recorder, if: "${python}"}
  cake: {run: target/debug/oven, needs: recorder, if: "${rust}"}
  pizza: {run: ./oven-cpp, needs: recorder, if: "${cpp}"}
