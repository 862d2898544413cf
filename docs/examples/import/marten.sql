COPY (
  SELECT 'account' AS type, e.stream_id AS id, e.version AS seq,
         replace(initcap(e.type), '_', '') AS event,
         (SELECT coalesce(jsonb_object_agg(lower(regexp_replace(key, '(?<=.)([A-Z])', '_\1', 'g')), value), '{}')
          FROM jsonb_each(e.data)) AS data,
         e.timestamp AS time,
         coalesce(nullif(to_jsonb(e) -> 'headers', 'null'), '{}') || jsonb_build_object(
           'correlation_id', to_jsonb(e) -> 'correlation_id',
           'causation_id', to_jsonb(e) -> 'causation_id') AS metadata
  FROM mt_events e JOIN mt_streams s ON s.id = e.stream_id AND s.tenant_id = e.tenant_id
  WHERE s.type = 'account'
) TO STDOUT WITH (FORMAT csv, HEADER, ENCODING 'UTF8');
