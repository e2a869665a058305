# Prices and sizes of a symbol.
title: Quotes
last: 1m
variables:
  - {name: symbol, table: quotes, tag: symbol, value: AUR}
charts:
  - {type: candlestick, title: Trades of $symbol, table: trades, fields: price, tags: {symbol: $symbol}, grid: {x: 0, y: 0, w: 8, h: 7}}
  - {type: table, title: All symbols, table: quotes, fields: [bid, ask], grid: {x: 8, y: 0, w: 4, h: 7}}
  - {title: Bid and ask, table: quotes, fields: [bid, ask], tags: {symbol: $symbol}, grid: {x: 0, y: 7, w: 8, h: 5}}
  - {type: histogram, title: Trade sizes, table: trades, fields: size, tags: {symbol: $symbol}, grid: {x: 8, y: 7, w: 4, h: 5}}
