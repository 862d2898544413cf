COPY (
  SELECT persistence_id, sequence_number, write_timestamp, event_ser_id, event_ser_manifest,
         encode(event_payload, 'hex'),
         (SELECT json_agg(tag ORDER BY tag) FROM event_tag  -- keyed by event_id in 1.1, and by the other two in 2.0
          WHERE (event_id = ordering OR event_id IS NULL)
            AND persistence_id = e.persistence_id AND sequence_number = e.sequence_number)
  FROM event_journal e WHERE NOT deleted
) TO STDOUT WITH (FORMAT csv, ENCODING 'UTF8');
