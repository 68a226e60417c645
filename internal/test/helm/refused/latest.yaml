# /image/tag
image: {tag: latest}
