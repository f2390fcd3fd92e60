#if PLANTED_BUGS
  package import CycladesPlanted

  extension PlantedBug {
    /// The scenario that finds it soonest.
    package var scenario: Scenario {
      switch self {
      case .readUnconfirmed, .readEarly, .reuseReadToken, .indexUnconfirmed: .reads
      case .installForgetsAccepted: .snapshots
      case .countLearners, .ignoreAlpha, .ignoreIncarnation, .starveMembership: .membership
      case .ignoreNextQuorum, .quietBehind: .turnover
      case .skipPreparation: .replacement
      case .damageIsNothing: .damage
      case .ignoreLease, .ignoreDrift, .keepLeaseInTransfer: .leases
      case .ignoreVerdict: .divergence
      case .electByTooFew: .quorums
      case .electInHaste: .large
      default: .swarm
      }
    }

    /// Whether it shows only when clients never pause.
    package var needsSteadyLoad: Bool { self == .auditBeforeVerdict || self == .starveMembership }
  }
#endif
