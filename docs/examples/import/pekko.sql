COPY (
  SELECT persistence_id, sequence_number, write_timestamp, event_ser_id, event_ser_manifest,
         encode(event_payload, 'hex'),
         (SELECT json_agg(tag ORDER BY tag) FROM event_tag WHERE event_id = ordering)
  FROM event_journal WHERE NOT deleted
) TO STDOUT WITH (FORMAT csv, ENCODING 'UTF8');
