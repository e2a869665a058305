# The demo's pumps. `tidewire serve --boards DIR` shows your own boards.
title: Pumps
last: 1m
variables:
  - {name: pump, table: vibration, tag: point}
charts:
  - {title: Bearing vibration, table: vibration, fields: x, tags: {point: $pump}, grid: {x: 0, y: 0, w: 9, h: 5}}
  - {title: Motor current, table: current, fields: amperes, tags: {point: $pump}, grid: {x: 0, y: 5, w: 9, h: 4}}
  - {title: Temperature, table: temperature, fields: celsius, tags: {point: $pump}, grid: {x: 0, y: 9, w: 9, h: 4}}
  - {type: heatmap, title: Vibration amplitudes, table: vibration, fields: x, tags: {point: $pump}, grid: {x: 9, y: 0, w: 3, h: 5}}
  - {type: stat, title: Current now, table: current, fields: amperes, tags: {point: $pump}, grid: {x: 9, y: 5, w: 3, h: 4}}
  - {type: histogram, title: Temperatures, table: temperature, fields: celsius, tags: {point: $pump}, grid: {x: 9, y: 9, w: 3, h: 4}}
