-- The orders of a shop, by the region of their customer.
SET 'auto.offset.reset' = 'earliest';

CREATE STREAM orders (
  id VARCHAR KEY, customer INT, placed BIGINT, total DECIMAL(6, 2), weight DOUBLE, is_gift BOOLEAN, due DATE, seen TIMESTAMP,
  signature BYTES, items ARRAY<STRUCT<sku VARCHAR, quantity INT>>, `extra labels` MAP<VARCHAR, VARCHAR>
) WITH (kafka_topic = 'orders', value_format = 'JSON', partitions = 2, timestamp = 'placed');

CREATE TABLE customers (id INT PRIMARY KEY, region VARCHAR) WITH (kafka_topic = 'customers', value_format = 'JSON');

CREATE TABLE stock (sku VARCHAR PRIMARY KEY, site BIGINT PRIMARY KEY, units INT) WITH (kafka_topic = 'stock', format = 'JSON');

CREATE TABLE revenue AS SELECT c.region, SUM(o.total) AS total FROM orders o JOIN customers c ON o.customer = c.id
  WINDOW TUMBLING (SIZE 10 SECONDS) GROUP BY c.region;

CREATE TABLE units AS SELECT site, SUM(units) AS units FROM stock GROUP BY site;

SELECT * FROM revenue WHERE region = 'k1';
