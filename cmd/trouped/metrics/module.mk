# cmd/trouped/metrics: what a node counts, for scrapers and for the charts of the console.
