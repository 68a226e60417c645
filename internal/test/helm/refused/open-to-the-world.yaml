# /xds/external/sourceRanges
xds: {external: {enabled: true}}
