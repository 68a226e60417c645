package policyapi

// PortSitePrefix starts the label of a site that is named :PORT. No hostname has an underscore.
const PortSitePrefix = "port_"
