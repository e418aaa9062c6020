/**
 * The abilities that all members of the cluster have had. A node stores them, so that they outlast a restart while a
 * member is down. It also tells them in its handshakes, for nodes that are new or have a new disk.
 */
import type { PeerSettings } from "../core/membership/peer-settings.js";
import type { CommonAbilities } from "../core/membership/redis-peers.js";
import type { Storage } from "../core/ports.js";
import { ownKey, ownRecord, readOwnRecord } from "../core/replica/storage-keys.js";
import { textOf, utf8 } from "../util/bytes.js";

const RECORD_KEY = ownKey("common-abilities");

export function openCommonAbilities(storage: Storage, peerSettings: PeerSettings): CommonAbilities {
  const record = readOwnRecord(storage, RECORD_KEY);
  const noted = new Set(record === undefined ? [] : textOf(record)?.split(" "));
  const tell = (): void => {
    peerSettings.own = { ...peerSettings.own, commonAbilities: [...noted] };
  };
  const store = (): void => {
    tell();
    // The commit leaves with the next turn of the node, so before any record that needs the ability.
    storage.commit([ownRecord(RECORD_KEY, utf8([...noted].join(" ")))], () => {});
  };
  if (noted.size > 0) tell();
  return {
    has: (ability, members) =>
      noted.has(ability) || members.some((member) => peerSettings.commonAbilitiesOf(member).includes(ability)),
    note(ability) {
      if (noted.has(ability)) return;
      noted.add(ability);
      store();
    },
    forget(ability) {
      if (noted.delete(ability)) store();
    },
  };
}
