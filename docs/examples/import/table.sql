COPY (
  SELECT 'account' AS type, stream_id AS id, position AS seq, event_type AS event,
         payload AS data, created_at AS time, metadata
  FROM events
) TO STDOUT WITH (FORMAT csv, HEADER, ENCODING 'UTF8');
