# set either region or regionLabel
region: eu
regionLabel: topology.kubernetes.io/region
