package bootstrap

// skipStorage tells the nodes not to store the metrics of a bootstrap whose first sink is theirs.
func skipStorage(bootstrap object) {
	bootstrap["node"] = mergeNode(object{"metadata": object{"live_metrics_only": true}}, inside(bootstrap["node"]))
	// Custom tags remove parts of the names, which the nodes could not restore. Only stored metrics
	// need labels.
	hasCustomTags := snake(inside(bootstrap["stats_config"]))["stats_tags"] != nil
	if sinks, ok := bootstrap["stats_sinks"].([]object); ok && hasCustomTags {
		inside(sinks[0]["typed_config"])["emit_tags_as_labels"] = false
	}
}
