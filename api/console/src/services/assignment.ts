// Reads the endpoints in Envoy's ClusterLoadAssignment.
export interface Endpoint { address: string; health: string; weight: string; priority: string; place: string }

/** Returns an address of Envoy as people write it. */
export function address(a: any): string {
  const socket = a?.socket_address;
  if (!socket) return a?.pipe?.path ?? "";
  const host = String(socket.address);
  return `${host.includes(":") ? `[${host}]` : host}:${socket.port_value ?? socket.named_port}`;
}

export function endpointsOf(assignment: unknown): Endpoint[] {
  const groups: any[] = (assignment as any)?.endpoints ?? [];
  return groups.flatMap(({ priority, locality: at = {}, lb_endpoints = [] }) => lb_endpoints.map((e: any) => ({
    address: address(e.endpoint?.address) || e.endpoint_name || "?",
    health: String(e.health_status ?? "").toLowerCase(),
    weight: String(e.load_balancing_weight ?? ""),
    priority: String(priority ?? 0),
    place: [at.region, at.zone, at.sub_zone].filter(Boolean).join(", "),
  })));
}
